// Turns text into characters, from which token ids are made. (data/formats/sentencepiece.h handles
// SentencePiece.)
#ifndef DATA_DATASETS_TEXT_TOKENIZE_H_
#define DATA_DATASETS_TEXT_TOKENIZE_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"

namespace starling {

inline constexpr char32_t kCodePoints = 0x110000;

// Returns the code point at `*position` of UTF-8 text and moves behind it, or returns nothing if no
// character begins there.
std::optional<char32_t> TakeCharacter(absl::string_view text, size_t* position);

// Calls `visit` with each code point of UTF-8 text. INVALID_ARGUMENT gives the position of the
// first byte that does not belong to a character, counted from 0.
template <typename Visit>
absl::Status ForEachCharacter(absl::string_view text, const Visit& visit) {
  for (size_t i = 0; i < text.size();) {
    if (const auto byte = static_cast<uint8_t>(text[i]); byte < 0x80) {
      visit(char32_t{byte});
      ++i;
      continue;
    }
    size_t next = i;
    const std::optional<char32_t> character = TakeCharacter(text, &next);
    if (!character) return absl::InvalidArgumentError(absl::StrCat("byte ", i, " is no UTF-8"));
    visit(*character);
    i = next;
  }
  return absl::OkStatus();
}

// Returns the character as UTF-8.
std::string Utf8(char32_t character);

// Returns the position behind the line to which `position` belongs. If a line begins at `position`,
// that is `position` itself. If no line ends behind it, that is text.size().
size_t BehindLine(absl::string_view text, size_t position);

// The same for the UTF-8 character to which `position` belongs.
size_t BehindCharacter(absl::string_view text, size_t position);

}  // namespace starling

#endif  // DATA_DATASETS_TEXT_TOKENIZE_H_

#include "data/datasets/text/tokenize.h"

#include <algorithm>

#include "core/files/plain_text.h"

namespace starling {

std::optional<char32_t> TakeCharacter(absl::string_view text, size_t* position) {
  const size_t length = CharacterBytes(text.substr(*position));
  if (length == 0) return std::nullopt;
  char32_t character = static_cast<uint8_t>(text[*position]);
  if (length > 1) character &= 0x7f >> length;
  for (size_t k = 1; k < length; ++k) character = character << 6 | (text[*position + k] & 0x3f);
  *position += length;
  return character;
}

std::string Utf8(char32_t character) {
  if (character < 0x80) return std::string(1, static_cast<char>(character));
  std::string rest;
  char32_t left = character;
  char32_t room = 0x40;  // of the first byte; each byte that follows takes one bit of it
  while (left >= room) {
    rest.insert(rest.begin(), static_cast<char>(0x80 | (left & 0x3f)));
    left >>= 6;
    room = room == 0x40 ? 0x20 : room >> 1;
  }
  const auto marks = static_cast<uint32_t>(0xff00 >> (rest.size() + 1));
  return static_cast<char>((marks & 0xff) | left) + rest;
}

size_t BehindLine(absl::string_view text, size_t position) {
  if (position == 0 || position >= text.size()) return std::min(position, text.size());
  const size_t end = text.find('\n', position - 1);
  return end == absl::string_view::npos ? text.size() : end + 1;
}

size_t BehindCharacter(absl::string_view text, size_t position) {
  const size_t most = std::min(position + 3, text.size());
  while (position < most && (static_cast<uint8_t>(text[position]) & 0xc0) == 0x80) ++position;
  return std::min(position, text.size());
}

}  // namespace starling

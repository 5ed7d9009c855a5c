#include "data/similar_names.h"

#include <algorithm>
#include <map>
#include <string_view>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/string_view.h"
#include "core/files/plain_text.h"

namespace starling {
namespace {

// The letters U+00C0 to U+017F without their accents.
constexpr char kBareLatin[] =
    "aaaaaaaceeeeiiiidnooooo ouuuuytsaaaaaaaceeeeiiiidnooooo ouuuuyty"
    "aaaaaaccccccccddddeeeeeeeeeegggggggghhhhiiiiiiiiiiiijjkkklllllll"
    "lllnnnnnnnnnoooooooorrrrrrssssssssttttttuuuuuuuuuuuuwwyyyzzzzzzs";

// Takes a character from `text`. A byte that is no UTF-8 counts as Latin-1.
char32_t TakeCodePoint(absl::string_view* text) {
  const size_t bytes = std::max<size_t>(CharacterBytes(*text), 1);
  char32_t point = static_cast<unsigned char>(text->front());
  if (bytes > 1) point &= 0x7fU >> bytes;
  for (size_t i = 1; i < bytes; ++i) {
    point = (point << 6) | (static_cast<unsigned char>((*text)[i]) & 0x3fU);
  }
  text->remove_prefix(bytes);
  return point;
}

// Returns the small letter without its accent, a digit, or a blank for everything between words.
char32_t FoldedCodePoint(char32_t point) {
  if (point >= 0xff01 && point <= 0xff5e) point -= 0xfee0;  // full width
  if (point < 0x80) {
    const auto ascii = static_cast<unsigned char>(point);
    return absl::ascii_isalnum(ascii) ? static_cast<unsigned char>(absl::ascii_tolower(ascii))
                                      : U' ';
  }
  if (point < 0xc0 || (point >= 0x2000 && point < 0x2070) || point == 0x3000) return U' ';
  if (point < 0x180) return static_cast<unsigned char>(kBareLatin[point - 0xc0]);
  if (point == 0x3c2) return 0x3c3;  // final sigma
  if (point >= 0x400 && point < 0x410) return point + 0x50;
  const bool is_capital = (point >= 0x391 && point < 0x3aa) || (point >= 0x410 && point < 0x430);
  return is_capital ? point + 0x20 : point;  // Greek and Cyrillic
}

struct FoldedName {
  std::u32string letters;  // and digits, with a blank only between two numbers
  std::u32string marks;    // its numbers and short words
};

FoldedName FoldName(absl::string_view name) {
  FoldedName folded;
  // In -1, 1.5 and 1.05 the signs and zeros count.
  if (double number = 0;
      absl::SimpleAtod(name, &number) && name.find_first_of("-.") != absl::string_view::npos) {
    folded.letters.assign(name.begin(), name.end());
    folded.marks = folded.letters;
    return folded;
  }
  const auto is_digit = [](char32_t c) { return c >= U'0' && c <= U'9'; };
  std::u32string word;
  const auto end_word = [&] {
    if (word.empty()) return;
    const bool is_number = is_digit(word[0]);
    if (is_number) {
      word.erase(0, std::min(word.find_first_not_of(U'0'), word.size() - 1));
      if (!folded.letters.empty() && is_digit(folded.letters.back())) folded.letters += U' ';
    }
    folded.letters += word;
    if (is_number || word.size() <= 2) folded.marks += word + U' ';
    word.clear();
  };
  for (char32_t before = 0; !name.empty();) {
    const char32_t point = TakeCodePoint(&name);
    if (point >= 0x300 && point < 0x370) continue;  // an accent that is a character of its own
    const char32_t letter = FoldedCodePoint(point);
    const bool is_hump = before >= U'a' && before <= U'z' && point >= U'A' && point <= U'Z';
    if (letter == U' ' || is_hump || (!word.empty() && is_digit(letter) != is_digit(word[0]))) {
      end_word();
    }
    if (letter != U' ') word += letter;
    before = point;
  }
  end_word();
  return folded;
}

bool DifferByOneSlip(std::u32string_view a, std::u32string_view b) {
  if (a.size() < b.size()) std::swap(a, b);
  if (a.size() < 4 || a.size() > b.size() + 1 || a == b) return false;
  size_t i = 0;
  while (i < b.size() && a[i] == b[i]) ++i;
  if (a.size() > b.size()) return a.substr(i + 1) == b.substr(i);
  if (a.substr(i + 1) == b.substr(i + 1)) return true;
  return a[i] == b[i + 1] && a[i + 1] == b[i] && a.substr(i + 2) == b.substr(i + 2);
}

}  // namespace

std::vector<std::pair<size_t, size_t>> SimilarNames(absl::Span<const std::string> names,
                                                    absl::Span<const int64_t> counts) {
  constexpr size_t kMostCompared = 2000;
  std::vector<FoldedName> folded;
  std::map<std::u32string, size_t> commonest;  // by letters
  for (size_t i = 0; i < names.size(); ++i) {
    size_t& known =
        commonest.emplace(folded.emplace_back(FoldName(names[i])).letters, i).first->second;
    if (counts[i] > counts[known]) known = i;
  }
  std::vector<std::pair<size_t, size_t>> pairs;
  for (size_t i = 0; i < names.size(); ++i) {
    if (folded[i].letters.empty()) continue;
    size_t like = commonest[folded[i].letters];
    for (size_t j = 0; like == i && j < names.size() && names.size() <= kMostCompared; ++j) {
      if (4 * counts[i] <= counts[j] && folded[i].marks == folded[j].marks &&
          DifferByOneSlip(folded[i].letters, folded[j].letters)) {
        like = j;
      }
    }
    if (like != i) pairs.emplace_back(i, like);
  }
  return pairs;
}

}  // namespace starling

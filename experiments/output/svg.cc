#include "experiments/output/svg.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "core/files/plain_text.h"

namespace starling {

std::string SvgHead(double width, double height) {
  return absl::StrFormat(
      "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"%.0f\" height=\"%.0f\" "
      "viewBox=\"0 0 %.0f %.0f\" font-family=\"sans-serif\" fill=\"#202124\">\n"
      "<rect width=\"100%%\" height=\"100%%\" fill=\"#ffffff\"/>\n",
      width, height, width, height);
}

std::string SvgText(double x, double y, absl::string_view anchor, int size,
                    absl::string_view text) {
  return absl::StrFormat(
      "<text x=\"%.1f\" y=\"%.1f\" text-anchor=\"%s\" font-size=\"%d\">%s</text>\n", x, y, anchor,
      size, XmlEscaped(text));
}

std::string SvgTextUpwards(double x, double y, int size, absl::string_view text) {
  return absl::StrFormat(
      "<text transform=\"translate(%.1f %.1f) rotate(-90)\" text-anchor=\"middle\" "
      "font-size=\"%d\">%s</text>\n",
      x, y, size, XmlEscaped(text));
}

const char* SvgColour(size_t index) {
  // Petroff's sequence (arXiv 2107.02270), which colour-blind readers can tell apart.
  static constexpr const char* kColours[] = {"#3f90da", "#ffa90e", "#bd1f01", "#94a4a2", "#832db6",
                                             "#a96b59", "#e76300", "#b9ac70", "#717581", "#92dadd"};
  return kColours[index % 10];
}

std::string XmlEscaped(absl::string_view text) {
  // XML cannot hold control characters, broken UTF-8, U+FFFE or U+FFFF, however they are escaped.
  std::string legal;
  while (!text.empty()) {
    const size_t bytes = CharacterBytes(text);
    const absl::string_view character = text.substr(0, std::max<size_t>(bytes, 1));
    const bool is_control = character < " " && character != "\t" && character != "\n";
    const bool stays =
        bytes > 0 && !is_control && character != "\xef\xbf\xbe" && character != "\xef\xbf\xbf";
    absl::StrAppend(&legal, stays ? character : "\ufffd");
    text.remove_prefix(character.size());
  }
  return absl::StrReplaceAll(legal, {{"&", "&amp;"}, {"<", "&lt;"}, {">", "&gt;"}});
}

}  // namespace starling

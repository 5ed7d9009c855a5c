// Reads plain text as tokens. The text is turned into tokens once and kept in the cache of prepared
// data, in the form that the data set `tokens` reads.
#include <algorithm>
#include <array>
#include <cmath>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "core/files/file_io.h"
#include "core/files/json.h"
#include "core/files/plain_text.h"
#include "core/registry.h"
#include "core/state.h"
#include "core/status.h"
#include "data/data_directory.h"
#include "data/dataset.h"
#include "data/datasets/text/text.pb.h"
#include "data/datasets/text/tokenize.h"
#include "data/formats/gzip_reader.h"
#include "data/formats/sentencepiece.h"
#include "data/prepared.h"
#include "data/token_windows.h"

namespace starling {
namespace {

namespace fs = std::filesystem;

constexpr char kVocabularyFile[] = "vocabulary.json";
constexpr std::array<const char*, 3> kTokenFiles = {"train.bin", "val.bin", "test.bin"};

// The training, validation and test parts of a text.
using Parts = std::array<absl::string_view, 3>;

// Lines of more bytes are no sentences or paragraphs, and may be cut.
constexpr size_t kLongLine = 4096;

absl::StatusOr<std::string> ReadTextFile(const std::string& path) {
  std::error_code error;
  // ReadFile says what is wrong with the path.
  return fs::is_regular_file(path, error) ? ReadUnpackedText(path) : ReadFile(path);
}

absl::StatusOr<std::string> ReadText(const std::string& configured) {
  std::string path = UserPath(configured);
  std::error_code error;
  if (configured.empty()) {
    constexpr char kDefault[] = "/tinyshakespeare/input.txt";
    const char* data = std::getenv("STARLING_DATA");
    path = absl::StrCat(data == nullptr ? "" : data, kDefault);
    if (data == nullptr || !fs::exists(path, error)) path = FetchedPath(kDefault + 1);
    if (!fs::exists(path, error)) {
      return absl::NotFoundError(absl::StrCat(
          "its files were not found; looked for ", data == nullptr ? "$STARLING_DATA" : data,
          kDefault, ". Name a file, or a directory of .txt files, with dataset.config.path",
          ", or run `starling fetch tinyshakespeare`"));
    }
  }
  if (!fs::is_directory(path, error)) return ReadTextFile(path);
  std::vector<std::string> files, packed;
  for (fs::directory_iterator entry(path, error), end; !error && entry != end;
       entry.increment(error)) {
    const std::string name = entry->path().filename();
    const bool is_hidden = name[0] == '.';  // such as ._a.txt, which macOS writes beside a.txt
    if (absl::EndsWith(name, ".txt") && !is_hidden) files.push_back(entry->path().string());
    if (absl::EndsWith(name, ".txt.gz") && !is_hidden) packed.push_back(entry->path().string());
  }
  if (files.empty()) files = packed;
  if (error) return FileError(error.value(), "read", path);
  if (files.empty()) return absl::NotFoundError(absl::StrCat(path, " holds no .txt file"));
  std::sort(files.begin(), files.end());
  std::string text;
  for (const std::string& file : files) {
    ASSIGN_OR_RETURN(const std::string contents, ReadTextFile(file));
    text += contents;
  }
  return text;
}

// Where the validation and the test split begin.
struct Cuts {
  size_t validation = 0, test = 0;
  bool within_lines = false;
};

Cuts CutsOf(absl::string_view text, const TextConfig& config) {
  const auto length = static_cast<double>(text.size());
  const double train = 1 - config.validation_fraction() - config.test_fraction();
  const auto first = static_cast<size_t>(std::llround(length * train));
  const auto second = static_cast<size_t>(std::llround(length * (1 - config.test_fraction())));
  const Cuts lines = {BehindLine(text, first), BehindLine(text, second)};
  // Whether a long line leaves the split that should be [begin, end) with only `left` bytes.
  const auto starves = [&](size_t begin, size_t end, size_t left) {
    const size_t line = text.substr(0, begin).rfind('\n') + 1;  // 0 if it is the first
    return 2 * left < end - begin && BehindLine(text, begin) - line > kLongLine;
  };
  if (config.cut_long_lines() && (starves(first, second, lines.test - lines.validation) ||
                                  starves(second, text.size(), text.size() - lines.test))) {
    return {BehindCharacter(text, first), BehindCharacter(text, second), /*within_lines=*/true};
  }
  return lines;
}

// Returns `text` in short lines, because SentencePiece learns nothing from long ones.
std::string InShortLines(absl::string_view text) {
  std::string lines;
  while (!text.empty()) {
    const size_t end =
        std::min(BehindLine(text.substr(0, 2 * kLongLine), 1), BehindCharacter(text, kLongLine));
    absl::StrAppend(&lines, text.substr(0, end), text[end - 1] == '\n' ? "" : "\n");
    text.remove_prefix(end);
  }
  return lines;
}

// Token files are little-endian, as are all hosts.
absl::Status WriteIds(const std::string& directory, int part, const std::vector<uint16_t>& ids) {
  const absl::string_view bytes(reinterpret_cast<const char*>(ids.data()), 2 * ids.size());
  return WriteFileAtomically(absl::StrCat(directory, "/", kTokenFiles[part]), bytes);
}

// Writes the text of every id, if it is UTF-8.
absl::Status WriteVocabulary(const std::string& directory, const std::vector<std::string>& texts) {
  return WriteFileAtomically(absl::StrCat(directory, "/", kVocabularyFile),
                             JsonText(Json(texts)) + "\n");
}

absl::Status TokenizeBytes(const Parts& parts, const std::string& directory) {
  std::vector<std::string> texts;
  for (int byte = 0; byte < 256; ++byte) {
    texts.push_back(byte < 128 ? std::string(1, static_cast<char>(byte))
                               : absl::StrFormat("<0x%02X>", byte));
  }
  for (int part = 0; part < 3; ++part) {
    const auto* bytes = reinterpret_cast<const uint8_t*>(parts[part].data());
    RETURN_IF_ERROR(WriteIds(directory, part, {bytes, bytes + parts[part].size()}));
  }
  return WriteVocabulary(directory, texts);
}

// The vocabulary also has the characters of `others`.
absl::Status TokenizeCharacters(const Parts& parts, absl::string_view others,
                                const std::string& directory) {
  // By code point: at first whether it occurs, and then its id.
  std::vector<uint16_t> table(kCodePoints);
  const auto mark = [&](char32_t character) { table[character] = 1; };
  RETURN_IF_ERROR(ForEachCharacter(others, mark));
  size_t before = 0;
  for (const absl::string_view part : parts) {
    if (const absl::Status status = ForEachCharacter(part, mark); !status.ok()) {
      return absl::InvalidArgumentError(absl::StrCat("in the text, behind ", before, " bytes, ",
                                                     status.message(),
                                                     "; tokenizer: BYTES takes any text"));
    }
    before += part.size();
  }
  std::vector<std::string> texts;
  for (char32_t character = 0; character < kCodePoints; ++character) {
    if (table[character] == 0) continue;
    table[character] = static_cast<uint16_t>(texts.size());
    texts.push_back(Utf8(character));
  }
  if (texts.size() > 65536) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the text has ", texts.size(), " different characters; ids of two bytes tell 65536 apart"));
  }
  for (int part = 0; part < 3; ++part) {
    std::vector<uint16_t> ids;
    ids.reserve(parts[part].size());
    RETURN_IF_ERROR(ForEachCharacter(parts[part], [&](char32_t c) { ids.push_back(table[c]); }));
    RETURN_IF_ERROR(WriteIds(directory, part, ids));
  }
  return WriteVocabulary(directory, texts);
}

absl::Status TokenizePieces(const Parts& parts, int64_t size, bool has_long_lines,
                            const std::string& directory) {
  const std::string model = absl::StrCat(directory, "/sentencepiece");
  const std::string lines = absl::StrCat(directory, "/lines");
  for (int part = 0; part < 3; ++part) {
    if (part == 0) {
      RETURN_IF_ERROR(has_long_lines ? WriteFileAtomically(lines, InShortLines(parts[0]))
                                     : WriteFileAtomically(lines, parts[0]));
      // All spaces are kept, and characters that the training split does not have are written as
      // bytes. So the tokens give exactly the text.
      RETURN_IF_ERROR(TrainSentencePiece(
          {lines}, size,
          {"--normalization_rule_name=identity", "--remove_extra_whitespaces=false",
           "--byte_fallback=true", "--max_sentence_length=65536"},
          model));
    }
    if (part > 0 || has_long_lines) RETURN_IF_ERROR(WriteFileAtomically(lines, parts[part]));
    ASSIGN_OR_RETURN(const std::vector<int32_t> ids,
                     EncodeWithSentencePiece(absl::StrCat(model, ".model"), lines));
    RETURN_IF_ERROR(WriteIds(directory, part, {ids.begin(), ids.end()}));
  }
  std::error_code ignored;
  fs::remove(lines, ignored);
  ASSIGN_OR_RETURN(const std::string vocabulary, ReadFile(absl::StrCat(model, ".vocab")));
  std::vector<std::string> texts;
  for (absl::string_view line : absl::StrSplit(vocabulary, '\n', absl::SkipEmpty())) {
    texts.emplace_back(line.substr(0, line.rfind('\t')));
  }
  return WriteVocabulary(directory, texts);
}

absl::StatusOr<std::string> Prepare(const TextConfig& config, const Dataset::Context& context) {
  const bool pieces = config.tokenizer() == TextConfig::SENTENCEPIECE;
  if (pieces && context.is_part) {
    return absl::InvalidArgumentError(
        "with {worker}, tokenizer: SENTENCEPIECE would learn other pieces from each worker's text; "
        "use BYTES or CHARACTERS, or one tokenizer for all and dataset \"tokens\"");
  }
  if (pieces && config.vocabulary_size() == 0) {
    return absl::InvalidArgumentError(
        "tokenizer: SENTENCEPIECE needs a vocabulary_size, such as 4000");
  }
  if (!pieces && config.vocabulary_size() != 0) {
    return absl::InvalidArgumentError(
        absl::StrCat("vocabulary_size is ", config.vocabulary_size(),
                     ", which only tokenizer: SENTENCEPIECE takes; leave it out"));
  }
  if (config.validation_fraction() + config.test_fraction() >= 1) {
    return absl::InvalidArgumentError(absl::StrCat(
        "validation_fraction and test_fraction are ", config.validation_fraction(), " and ",
        config.test_fraction(), "; together they must leave text to train on"));
  }
  ASSIGN_OR_RETURN(const std::string text, ReadText(config.path()));
  if (IsUtf16(text) && config.tokenizer() != TextConfig::BYTES) {
    return absl::InvalidArgumentError("the text is in UTF-16; save it as UTF-8");
  }
  const Cuts cuts = CutsOf(text, config);
  const std::string others = absl::StrJoin(context.numbering.tokens, "");
  std::string key = absl::StrFormat(
      "version 1\ntokenizer %s\nvocabulary_size %d\nvalidation_fraction %.17g\n"
      "test_fraction %.17g\ntext of %d bytes, digest %016x%s",
      TextConfig::Tokenizer_Name(config.tokenizer()), config.vocabulary_size(),
      config.validation_fraction(), config.test_fraction(), text.size(), DigestBytes(text),
      cuts.within_lines ? "\ncut within lines" : "");
  if (!others.empty()) absl::StrAppendFormat(&key, "\ncharacters %016x", DigestBytes(others));
  return PreparedDirectory("text", key, [&](const std::string& directory) {
    const absl::string_view all = text;
    const Parts parts = {all.substr(0, cuts.validation),
                         all.substr(cuts.validation, cuts.test - cuts.validation),
                         all.substr(cuts.test)};
    switch (config.tokenizer()) {
      case TextConfig::BYTES:
        return TokenizeBytes(parts, directory);
      case TextConfig::SENTENCEPIECE:
        return TokenizePieces(parts, config.vocabulary_size(), cuts.within_lines, directory);
      default:
        return TokenizeCharacters(parts, others, directory);
    }
  });
}

class Text {
 public:
  static absl::StatusOr<std::unique_ptr<Dataset>> Create(const TextConfig& config,
                                                         const Dataset::Context& context) {
    const auto directory = Prepare(config, context);
    if (!directory.ok()) return WithContext(directory.status(), "dataset \"text\"");
    ASSIGN_OR_RETURN(const std::string vocabulary,
                     ReadFile(absl::StrCat(*directory, "/", kVocabularyFile)));
    const Json texts = ParseJson(vocabulary);
    TokenWindowsOptions options;
    if (context.is_part && config.tokenizer() == TextConfig::CHARACTERS) {
      for (const Json& text : texts) {
        if (text.is_string()) options.tokens.push_back(text.get<std::string>());
      }
    }
    options.context = config.context();
    options.vocabulary = static_cast<int64_t>(texts.size());
    options.random_offsets = config.random_offsets();
    return TokenWindows::Open("text", *directory, options);
  }
};

STARLING_REGISTER_PLUGIN(Dataset, Text, TextConfig,
                         PluginFacts{"text",
                                     "plain text as characters, bytes or SentencePiece's pieces",
                                     /*source=*/"",
                                     /*aliases=*/{},
                                     /*limits=*/""});

}  // namespace
}  // namespace starling

// Calls SentencePiece, which cuts text into pieces of words (Kudo, Richardson, "SentencePiece: A
// simple and language independent subword tokenizer and detokenizer for Neural Text Processing",
// EMNLP 2018). It starts the programs of Debian's package sentencepiece, or else pip's module. Use
// it to prepare data, not to read batches.
#ifndef DATA_FORMATS_SENTENCEPIECE_H_
#define DATA_FORMATS_SENTENCEPIECE_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"

namespace starling {

// The ids of the pieces that stand for no text, in every model that is trained here.
constexpr int32_t kPadPiece = 0, kUnknownPiece = 1, kBeginPiece = 2, kEndPiece = 3;

// Trains a model of `vocabulary_size` pieces, those four included, on the lines of `files`, and
// writes <prefix>.model and <prefix>.vocab. The result is the same for the same files, because one
// thread reads every line and every character. `options` are further options of spm_train
// ("--model_type=bpe").
//
// Errors say in one sentence what spm_train found ("... Vocabulary size too high (8000). Please set
// it to a value <= 1109."). NOT_FOUND if it is not installed.
absl::Status TrainSentencePiece(const std::vector<std::string>& files, int64_t vocabulary_size,
                                const std::vector<std::string>& options, const std::string& prefix);

// Returns the ids of all lines of the file `text` under the model in the file `model`, with
// kEndPiece after each line. Errors as above.
absl::StatusOr<std::vector<int32_t>> EncodeWithSentencePiece(const std::string& model,
                                                             const std::string& text);

// Returns the pieces of the model in the file `model`, in the order of their ids. Errors as above.
absl::StatusOr<std::vector<std::string>> PiecesOf(const std::string& model);

// Returns the text of `ids`, as spm_decode prints it. `pieces` are those of a model that was
// trained here.
std::string TextOf(const std::vector<std::string>& pieces, absl::Span<const int64_t> ids);

}  // namespace starling

#endif  // DATA_FORMATS_SENTENCEPIECE_H_

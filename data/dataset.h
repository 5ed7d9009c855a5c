// A data set holds numbered examples in three splits, which are read by their ids. Other parts
// decide which worker reads which examples (partition.h), and when (sampler.h).
#ifndef DATA_DATASET_H_
#define DATA_DATASET_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "core/buffer.h"

namespace starling {

// The validation split is a fixed part of the training data. The best model is chosen on it, never
// on test data.
enum class Split { kTrain, kValidation, kTest };

// Returns "train", "validation" or "test".
absl::string_view SplitName(Split split);

// One array of a batch. shape[0] is the size of the batch. `values` may be longer than the product
// of `shape`, because memory of a larger batch is kept.
struct BatchField {
  std::vector<int64_t> shape;
  Arena values;

  // Returns the elements that belong to this batch.
  Buffer buffer() const;
};

// What a model gets in each step: one BatchField for each field of the data set's spec, in the same
// order. Reading into the same Batch again reuses its memory.
struct Batch {
  int64_t size = 0;  // examples
  std::vector<BatchField> fields;

  // ReserveField takes memory from this function. It must return zeroed memory of the host.
  Arena (*allocate)(int64_t count, DType type) = [](int64_t count, DType type) {
    return Arena(count, type);
  };

  // In place of the fields, if Dataset::Context::python_objects allows it: the batch as a
  // DataLoader gives it. It points to a pybind11::object.
  std::shared_ptr<const void> object = nullptr;
};

// Gives field `index` of `batch` the shape {size, shape...} and returns its elements. They are
// zeroed only if the memory is new.
Buffer ReserveField(Batch* batch, int index, int64_t size, absl::Span<const int64_t> shape,
                    DType type);

// The shape and meaning of one field, without the batch axis. A -1 in a shape stands for a length
// that differs from batch to batch, because sequences are padded to the longest of their batch.
struct FieldSpec {
  std::string name;  // "image", "label"
  std::vector<int64_t> shape;
  DType type = DType::kF32;

  // Stands for every -1 in `shape` when a model is made and there is no batch yet. Training batches
  // have this length, or it is one that any model for such data takes.
  int64_t open_length = 2;

  // PyTorch's name of the type that the values had, such as "bool", if `type` is a wider one.
  std::string given_type = {};
};

// In a field of targets this number stands where there is no target, for instance where a sequence
// is padded. Such a place counts in no loss and in no accuracy. PyTorch's cross_entropy and Hugging
// Face's libraries use the same number.
constexpr int64_t kNoTarget = -100;

// How a data set has numbered what it found in its files. Workers with private data (data/parts)
// compare this, because each may have found something else.
struct Numbering {
  std::vector<std::string> classes;  // the name of each label; empty if the files have the labels
  bool classes_are_numbers = false;  // whether the names are sorted by their values
  std::vector<std::string> tokens;   // the text of each id, if the vocabulary is derived from text

  // If the first field is sparse: the numbers that its features have in the files.
  int64_t first_feature = 0, end_feature = 0;

  // Digests of what else must be equal for all workers, by words such as "the tokenizer".
  std::map<std::string, uint64_t> conventions;
};

struct DataSpec {
  std::vector<FieldSpec> fields;  // classification: {"image", [C, H, W], F32}, {"label", [], I64}
  int64_t classes = 0;            // 0 if the data are not for classification
  int64_t vocabulary = 0;         // token ids are below it; 0 if there are no tokens

  // Whether batches of equal size can have different numbers of targets, because some places of the
  // last field are kNoTarget.
  bool uneven_targets = false;

  // How many edges away from an example the nodes of its neighbourhood are at most, if the data are
  // a graph (graph.h). A graph network has as many layers.
  int hops = 0;

  // Whether a user's code makes the examples. They and a model's activations may then be of any
  // size, whatever `fields` says.
  bool users_own = false;

  // Whether the training examples are a stream, which is read in order. Their ids go on counting
  // from one epoch to the next. The split's size is kEndless if the stream's length is unknown.
  bool is_stream = false;
  static constexpr int64_t kEndless = int64_t{1} << 48;

  // Whether examples are dictionaries, whose keys are the names of the fields.
  bool has_keys = false;

  std::vector<std::string> notes = {};  // for the user, before the first step

  Numbering numbering = {};  // needed only with Dataset::Context::is_part

  // Whether a batch without Batch::object stands for a plain tuple of tensors, as a DataLoader
  // gives it. A user's module then gets no names, and copies that it may keep.
  bool has_tuples = false;
};

class GraphData;
class Translations;

class Dataset {
 public:
  static constexpr char kKind[] = "dataset";
  struct Context {
    uint64_t seed = 0;  // generated data depend on it; files do not
    int workers = 1;    // for generated data that differ between workers

    bool python_objects = false;  // whether the model takes Batch::object

    // Whether the run needs every example's label, even if that means reading all examples.
    bool needs_labels = false;

    bool needs_size = false;  // the same for the number of training examples

    // Whether the files are those of one worker (`{worker}` in the config), which may lack classes.
    // If they lack what another worker's have, the data set is made a second time, and must then
    // take over `numbering`. That is empty at first.
    bool is_part = false;
    Numbering numbering = {};
  };

  virtual ~Dataset() = default;
  virtual const DataSpec& spec() const = 0;
  virtual int64_t size(Split split) const = 0;

  // Identifies the data. It is the same for the same examples in the same order, wherever their
  // files are.
  virtual uint64_t fingerprint() const = 0;

  // Returns OK, or the reason why Read would fail. If the config of a data set says what its files
  // hold, the data set can be created without them, and a run can be planned. Then this function
  // and Read return NOT_FOUND.
  virtual absl::Status Available() const { return absl::OkStatus(); }

  // Reads the examples with these ids into `out`. Ids are 0..size(split)-1, in any order, and may
  // repeat. `stream` is the random stream for augmentation. Pure and thread-safe. OUT_OF_RANGE
  // names the first wrong id and the split.
  virtual absl::Status Read(Split split, absl::Span<const int64_t> examples, uint64_t stream,
                            Batch* out) const = 0;

  // Returns the class of every example, for partitions and tables, or nothing if there are no
  // classes.
  virtual absl::Span<const int32_t> labels(Split split) const = 0;

  // Returns the number of the group that each training example belongs to, such as its writer, for
  // partition "natural", or nothing if there are no groups. Numbers are arbitrary.
  virtual absl::Span<const int64_t> groups() const { return {}; }

  // Returns how much an example costs relative to others, for instance the tokens of a sentence. It
  // is 1 for all if they are alike.
  virtual int64_t cost(Split split, int64_t example) const;

  // Returns what data for translation have in addition (data/translations.h), or null for other
  // data.
  virtual const Translations* translations() const { return nullptr; }

  // Returns what data have in addition whose examples are nodes or edges of a graph (data/graph.h),
  // or null for other data.
  virtual const GraphData* graph() const { return nullptr; }

  // Returns the groups of a split's examples, numbered as in groups(), or nothing if they are not
  // known. A worker is evaluated on the groups that it trains on (own_examples.h).
  virtual absl::Span<const int64_t> groups_in(Split split) const {
    return split == Split::kTrain ? groups() : absl::Span<const int64_t>();
  }
};

// For implementations of Read. Returns OUT_OF_RANGE with the first wrong id and the split, unless
// every id is in 0..dataset.size(split)-1.
absl::Status CheckExamples(const Dataset& dataset, Split split, absl::Span<const int64_t> examples);

}  // namespace starling

#endif  // DATA_DATASET_H_

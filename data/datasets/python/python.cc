// Data sets that the user has in Python. README.md says what they may be. splits.py reads them and
// makes their batches.
//
// Users write such code for processes of their own, and not for threads. So only one thread reads
// at a time, whatever the number of workers. It has a turn (core/python/interpreter.h), because an
// example may be changed at random.
#include <pybind11/functional.h>
#include <pybind11/stl.h>

#include <algorithm>
#include <array>
#include <functional>
#include <memory>
#include <numeric>
#include <stdexcept>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/python/interpreter.h"
#include "core/python/warm_up.h"
#include "core/random/random.h"
#include "core/registry.h"
#include "core/state.h"
#include "core/status.h"
#include "data/dataset.h"
#include "data/datasets/python/examples.h"
#include "data/datasets/python/python.pb.h"
#include "data/datasets/python/tensor_rows.h"
#include "data/datasets/python/validation_cut.h"
#include "data/group_notes.h"
#include "data/group_numbers.h"
#include "data/group_splits.h"

namespace starling {
namespace {

namespace py = pybind11;

constexpr char kTitle[] = "dataset \"python\"";
constexpr Split kSplits[] = {Split::kTrain, Split::kValidation, Split::kTest};
constexpr int64_t kProbed = 16;  // how many examples of each split are read before the run

// The names of types in examples.py.
constexpr std::pair<DType, const char*> kTypes[] = {
    {DType::kF32, "float32"}, {DType::kF64, "float64"}, {DType::kI64, "int64"}};

DType TypeOf(const std::string& name) {
  return std::find_if(std::begin(kTypes), std::end(kTypes),
                      [&](const auto& known) { return known.second == name; })
      ->first;
}

// The examples of one split.
struct Examples {
  py::object split;              // a splits.Split
  std::vector<int64_t> numbers;  // of the split's examples in it; empty for a stream
  std::vector<int32_t> labels;
  std::vector<int64_t> groups;
  bool tells_labels = false;  // whether they come from an attribute, and not from reading
  bool gathers = false;       // whether splits.Split.gather makes its batches
  TensorRows plain;           // empty unless they need not even that

  int64_t size() const { return static_cast<int64_t>(numbers.size()); }
};

class PythonDataset final : public Dataset {
 public:
  static absl::StatusOr<std::unique_ptr<Dataset>> Create(const PythonDatasetConfig& config,
                                                         const Dataset::Context& context) {
    auto data = std::make_unique<PythonDataset>();
    RETURN_IF_ERROR(WithContext(data->Load(config, context), kTitle));
    return data;
  }

  ~PythonDataset() override {
    // This drops objects of Python, and that cannot fail.
    (void)RunPython(std::nullopt, [this] {
      splits_ = {};
      specs_ = mistake_ = {};
    });
  }

  const DataSpec& spec() const override { return spec_; }
  int64_t size(Split split) const override {
    return IsStream(split) ? stream_size_ : of(split).size();
  }
  uint64_t fingerprint() const override { return fingerprint_; }
  absl::Span<const int32_t> labels(Split split) const override { return of(split).labels; }
  absl::Span<const int64_t> groups() const override { return of(Split::kTrain).groups; }
  absl::Span<const int64_t> groups_in(Split split) const override { return of(split).groups; }

  absl::Status Read(Split split, absl::Span<const int64_t> examples, uint64_t stream,
                    Batch* out) const override;

 private:
  Examples& of(Split split) { return splits_[static_cast<int>(split)]; }
  const Examples& of(Split split) const { return splits_[static_cast<int>(split)]; }

  bool IsStream(Split split) const { return spec_.is_stream && split == Split::kTrain; }

  absl::Status Load(const PythonDatasetConfig& config, const Dataset::Context& context);
  void Open(const PythonDatasetConfig& config, const Dataset::Context& context);
  void FindGroups(const PythonDatasetConfig& config,
                  const std::function<py::object(const std::string&)>& evaluate);
  void CutValidation(const PythonDatasetConfig& config);
  void FindFields();
  void FindClasses();
  void Probe();
  void FindTensors(bool is_part);

  std::vector<int64_t> NumbersOf(Split split, absl::Span<const int64_t> examples) const {
    std::vector<int64_t> numbers(examples.begin(), examples.end());
    if (!IsStream(split)) {
      for (int64_t& number : numbers) number = of(split).numbers[number];
    }
    return numbers;
  }

  // Calls a method of splits.Split that reads examples, inside RunPython.
  template <typename... Arguments>
  py::object CallWithExamples(const char* method, Split split, absl::Span<const int64_t> examples,
                              uint64_t stream, Arguments&&... arguments) const {
    const std::function<uint64_t(size_t)> seed_of = [&](size_t place) {
      return StreamKey(stream, Purpose::kAugmentation, /*worker=*/0, examples[place]);
    };
    return of(split).split.attr(method)(NumbersOf(split, examples), seed_of,
                                        std::forward<Arguments>(arguments)...);
  }
  void ReadArrays(Split split, absl::Span<const int64_t> examples, uint64_t stream,
                  Batch* out) const;

  // As RunPython. What the Python half says about a mistake of the user's is the whole message.
  absl::Status Run(uint64_t stream, const std::function<void()>& body) const {
    return RunPython(stream, [&] {
      try {
        body();
      } catch (py::error_already_set& error) {
        if (!mistake_ || !error.matches(mistake_)) throw;
        throw std::invalid_argument(py::str(error.value()).cast<std::string>());
      }
    });
  }

  py::object mistake_;              // the class of that name
  py::object specs_;                // of examples.specs_of; null if batches are no arrays
  std::array<Examples, 3> splits_;  // by split
  NamedGroups all_groups_;          // of the expression `train`
  DataSpec spec_;
  bool gives_objects_ = false;
  int64_t stream_size_ = DataSpec::kEndless;
  uint64_t fingerprint_ = 0;
};

// Returns whether some places of the last field have no target.
bool LacksTargets(const Batch& batch) {
  const Buffer last = batch.fields.back().buffer();
  if (last.type != DType::kI64) return false;
  const auto targets = last.as<int64_t>();
  return std::find(targets.begin(), targets.end(), kNoTarget) != targets.end();
}

absl::Status PythonDataset::Read(Split split, absl::Span<const int64_t> examples, uint64_t stream,
                                 Batch* out) const {
  if (!IsStream(split)) RETURN_IF_ERROR(CheckExamples(*this, split, examples));
  out->size = static_cast<int64_t>(examples.size());
  if (!of(split).plain.tensors.empty() && !examples.empty()) {
    of(split).plain.Read(spec_.fields, examples, out);
    return absl::OkStatus();
  }
  if (gives_objects_ && of(split).gathers && !examples.empty()) {
    const auto gather = [&] {
      out->object = Keep(of(split).split.attr("gather")(NumbersOf(split, examples)));
    };
    return WithContext(RunPythonAlone(gather), kTitle);
  }
  RETURN_IF_ERROR(WithContext(Run(stream,
                                  [&] {
                                    if (!gives_objects_)
                                      return ReadArrays(split, examples, stream, out);
                                    out->object = examples.empty()
                                                      ? nullptr
                                                      : Keep(CallWithExamples("batch", split,
                                                                              examples, stream));
                                  }),
                              kTitle));
  if (gives_objects_ || spec_.uneven_targets || !LacksTargets(*out)) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat(kTitle, ": split \"", SplitName(split), "\" has a label ", kNoTarget,
                   ", which its attribute `targets` or `labels` lacks"));
}

void PythonDataset::ReadArrays(Split split, absl::Span<const int64_t> examples, uint64_t stream,
                               Batch* out) const {
  out->size = static_cast<int64_t>(examples.size());
  out->fields.resize(spec_.fields.size());
  const std::function<py::object(int, const std::vector<int64_t>&)> reserve =
      [&](int field, const std::vector<int64_t>& shape) -> py::object {
    const Buffer values = ReserveField(out, field, out->size, shape, spec_.fields[field].type);
    if (values.count == 0) return py::bytearray();
    return py::memoryview::from_memory(values.data, values.bytes());
  };
  if (out->size > 0) {
    CallWithExamples("write", split, examples, stream, specs_, reserve);
    return;
  }
  for (size_t f = 0; f < spec_.fields.size(); ++f) {
    std::vector<int64_t> shape = spec_.fields[f].shape;
    std::replace(shape.begin(), shape.end(), int64_t{-1}, int64_t{0});
    reserve(static_cast<int>(f), shape);
  }
}

py::object Import(const char* name) {
  return ImportEmbedded("starling_dataset", ExamplesInPython(), name);
}

[[maybe_unused]] const bool warms_up_splits =
    OfferWarmUp([] { RunPython(std::nullopt, [] { Import("splits"); }).IgnoreError(); });

absl::Status PythonDataset::Load(const PythonDatasetConfig& config,
                                 const Dataset::Context& context) {
  for (const auto& [field, value, meaning] :
       {std::tuple("file", &config.file(), "it is the Python file that has the data sets"),
        {"train", &config.train(), "it is the expression for the training examples"},
        {"test", &config.test(), "it is the expression for the test examples"}}) {
    if (!value->empty()) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("dataset.config.", field, " is not set; ", meaning));
  }
  spec_.users_own = true;
  gives_objects_ = context.python_objects;
  return Run(context.seed, [&] {
    mistake_ = Import("examples").attr("Mistake");
    Open(config, context);
    if (config.validation().empty()) CutValidation(config);
    for (std::string& note :
         NotesOnGroups("group_by", all_groups_.of_example, groups(), all_groups_.names)) {
      spec_.notes.push_back(std::move(note));
    }
    // After the cut, so that it is the same for every partition.
    for (Examples& examples : splits_) {
      if (context.needs_labels && examples.size() > 0) examples.split.attr("look_at_all")();
    }
    FindFields();
    FindClasses();
    Probe();
    FindTensors(context.is_part);
    // Groups that are cut from the training examples stay out, as stored runs have it.
    if (!config.validation_group_by().empty() || !config.test_group_by().empty()) {
      std::vector<uint64_t> digests = {fingerprint_};
      for (const Examples& examples : splits_) {
        digests.insert(digests.end(), examples.groups.begin(), examples.groups.end());
      }
      fingerprint_ = CombineDigests(digests);
    }
  });
}

void PythonDataset::FindTensors(bool is_part) {
  spec_.has_tuples = gives_objects_ && !spec_.has_keys;
  for (Examples& examples : splits_) {
    examples.gathers = examples.split && !examples.split.attr("tensors").is_none();
    // A worker's private data may lie beside others that are objects.
    if (!examples.gathers || !specs_ || spec_.has_keys || (is_part && gives_objects_)) continue;
    const auto [addresses, rows] =
        examples.split.attr("in_memory")(specs_, examples.numbers)
            .cast<std::pair<std::vector<uintptr_t>, std::vector<int64_t>>>();
    for (const uintptr_t address : addresses) {
      examples.plain.tensors.push_back(reinterpret_cast<const char*>(address));  // NOLINT
    }
    examples.plain.rows = rows;
  }
}

void PythonDataset::Open(const PythonDatasetConfig& config, const Dataset::Context& context) {
  const std::function<py::object(const std::string&)> evaluate =
      [file = config.file(), seed = config.seed_import() ? context.seed : 0](
          const std::string& expression) { return Evaluate(file, expression, seed); };
  evaluate("None");
  py::dict expressions;
  expressions["train"] = config.train();
  if (!config.validation().empty()) expressions["validation"] = config.validation();
  expressions["test"] = config.test();
  const py::tuple loaded = Import("splits").attr("load")(
      expressions, config.collate_fn(), evaluate, GeneratorsOfFiles(), context.seed,
      context.workers, config.align_splits(),
      context.is_part ? py::cast(context.numbering.classes) : py::object(py::none()),
      gives_objects_ ? std::string() : config.group_by());
  spec_.numbering.classes = loaded[2].cast<std::vector<std::string>>();
  spec_.notes = loaded[1].cast<std::vector<std::string>>();
  for (const Split split : kSplits) {
    const py::str name(std::string(SplitName(split)));
    if (!expressions.contains(name)) continue;
    Examples& examples = of(split);
    examples.split = loaded[0][name];
    examples.numbers.resize(examples.split.attr("source").attr("size").cast<int64_t>());
    std::iota(examples.numbers.begin(), examples.numbers.end(), 0);
  }
  const py::object train = of(Split::kTrain).split.attr("source");
  spec_.is_stream = of(Split::kTrain).split.attr("is_stream").cast<bool>();
  if (spec_.is_stream && context.needs_size) {
    train.attr("count")();
    stream_size_ = train.attr("size").cast<int64_t>();
  }
  FindGroups(config, evaluate);
}

void PythonDataset::FindGroups(const PythonDatasetConfig& config,
                               const std::function<py::object(const std::string&)>& evaluate) {
  const auto read = [&](Split split, const std::string& field, const std::string& expression) {
    const std::string name(SplitName(split));
    const py::object data = of(split).split.attr("source").attr("data");
    const py::object found =
        Import("examples")
            .attr("names_of_groups")(evaluate(absl::StrCat("lambda ", name, ": ", expression)),
                                     data, field);
    NamedGroups groups;
    std::tie(groups.of_example, groups.names) =
        Import("examples")
            .attr("groups_of")(found, of(split).size(), field, name)
            .cast<std::pair<std::vector<int64_t>, std::vector<std::string>>>();
    return groups;
  };
  if (!config.group_by().empty()) {
    if (spec_.is_stream) {
      throw std::invalid_argument("group_by needs examples with numbers, and train is a stream");
    }
    all_groups_ = read(Split::kTrain, "group_by", config.group_by());
    of(Split::kTrain).groups = all_groups_.of_example;
  }
  for (const Split split : {Split::kValidation, Split::kTest}) {
    const std::string& expression =
        split == Split::kTest ? config.test_group_by() : config.validation_group_by();
    if (expression.empty()) continue;
    const std::string field = absl::StrCat(SplitName(split), "_group_by");
    if (config.group_by().empty() || !of(split).split) {
      throw std::invalid_argument(absl::StrCat(field, " needs group_by and ", SplitName(split)));
    }
    of(split).groups =
        NumberedAsIn(all_groups_, read(split, field, expression), field, &spec_.notes);
  }
}

void PythonDataset::CutValidation(const PythonDatasetConfig& config) {
  Examples& train = of(Split::kTrain);
  const double share = config.validation_share();
  if (share == 0) return;
  if (spec_.is_stream) {
    spec_.notes.push_back(
        "train is a stream, from which no validation split is cut; give dataset.config.validation");
    return;
  }
  using Config = PythonDatasetConfig;
  const std::vector<int64_t>& groups = all_groups_.of_example;
  const Config::ValidationCut kind = config.validation_cut();
  const bool heeds_windows = kind == Config::AUTO || kind == Config::END;
  const int64_t gap = heeds_windows ? train.split.attr("window_gap")().cast<int64_t>() : 0;
  ValidationCut cut;
  if (kind == Config::STRIDE) {
    cut = CutAtStride(train.size(), share);
  } else if (kind == Config::GROUPS) {
    if (groups.empty()) {
      throw std::invalid_argument("validation_cut is GROUPS, but group_by is not set");
    }
    const auto splits = SplitBetweenGroups(groups, share, /*test_share=*/0, /*from_end=*/false);
    if (!splits.ok()) throw std::invalid_argument(std::string(splits.status().message()));
    cut = {(*splits)[0], (*splits)[1]};
  } else if (kind == Config::END || gap > 0) {
    cut = CutAtEnd(train.size(), share, gap, groups);
  } else {
    cut = CutAtRandom(train.size(), share,
                      train.split.attr("labels")().cast<std::vector<int32_t>>(), groups);
  }
  if (gap > 0 && !cut.validation.empty()) {
    spec_.notes.push_back(absl::StrCat(
        "the training examples are sliding windows, so the validation split is their end, and ",
        train.size() - cut.train.size() - cut.validation.size(), " that overlap it are left out"));
  }
  of(Split::kValidation).split = train.split;
  of(Split::kValidation).numbers = std::move(cut.validation);
  train.numbers = std::move(cut.train);
  if (groups.empty()) return;
  for (Examples* examples : {&train, &of(Split::kValidation)}) {
    examples->groups.clear();
    for (const int64_t number : examples->numbers) examples->groups.push_back(groups[number]);
  }
}

void PythonDataset::FindFields() {
  const py::object train = of(Split::kTrain).split;
  try {
    const py::tuple found = train.attr("specs")();
    specs_ = found[0];
    spec_.has_keys = found[1].cast<bool>();
  } catch (py::error_already_set& error) {
    if (!gives_objects_ || !error.matches(mistake_)) throw;
    const auto count = std::max<size_t>(train.attr("field_count")().cast<size_t>(), 1);
    spec_.fields.assign(count, {"input", {-1}, DType::kI64});
    return;
  }
  using Field = std::tuple<std::string, std::vector<int64_t>, std::string, std::string>;
  for (const auto& [name, shape, type, given] : specs_.cast<std::vector<Field>>()) {
    FieldSpec& field = spec_.fields.emplace_back();
    field.name = name;
    field.shape = shape;
    field.type = TypeOf(type);
    if (given != type) field.given_type = given;
  }
}

void PythonDataset::FindClasses() {
  FieldSpec& last = spec_.fields.back();
  // What a collate_fn makes of an example's label is not known, but partitions may use the label.
  bool has_classes = !spec_.is_stream && (gives_objects_ || last.shape.empty());
  for (Examples& examples : splits_) {
    if (!examples.split) continue;
    const auto all = examples.split.attr("labels")().cast<std::vector<int32_t>>();
    examples.tells_labels = py::len(examples.split.attr("told")) > 0;
    has_classes = has_classes && !all.empty() && (gives_objects_ || last.type == DType::kI64);
    for (const int64_t number : examples.numbers) {
      if (has_classes) examples.labels.push_back(all[number]);
    }
    const bool may_be_labels = last.type == DType::kI64 || !specs_;
    if (may_be_labels && !examples.split.attr("has_all_targets")().cast<bool>()) {
      spec_.uneven_targets = true;
    }
  }
  if (has_classes && last.type == DType::kI64 && last.shape.empty()) last.name = "label";
  for (Examples& examples : splits_) {
    if (!has_classes) examples.labels.clear();
    for (int32_t label : examples.labels) {
      spec_.classes = std::max<int64_t>(spec_.classes, label + int64_t{1});
    }
  }
}

// Computes the fingerprint. To read every example could take as long as an epoch, so it covers a
// few of each split, and all groups and the classes that the data sets tell.
void PythonDataset::Probe() {
  std::vector<uint64_t> digests(groups().begin(), groups().end());
  const auto add = [&](const void* data, int64_t bytes) {
    digests.push_back(DigestBytes({static_cast<const char*>(data), static_cast<size_t>(bytes)}));
  };
  const bool told = std::all_of(splits_.begin(), splits_.end(), [](const Examples& examples) {
    return examples.size() == 0 || examples.tells_labels;
  });
  for (Split split : kSplits) {
    const int64_t size = IsStream(split) ? kProbed : of(split).size();
    const int64_t count = std::min(size, kProbed);
    std::vector<int64_t> examples(count);
    for (int64_t i = 0; i < count; ++i) examples[i] = i * size / count;
    digests.push_back(static_cast<uint64_t>(size));
    add(labels(split).data(),
        told ? static_cast<int64_t>(labels(split).size() * sizeof(int32_t)) : 0);
    Batch batch;
    try {
      if (specs_) ReadArrays(split, examples, /*stream=*/0, &batch);
    } catch (py::error_already_set& error) {
      if (!gives_objects_ || !error.matches(mistake_)) throw;
      batch.fields.clear();
    }
    for (const BatchField& field : batch.fields) {
      digests.insert(digests.end(), field.shape.begin(), field.shape.end());
      add(field.buffer().data, field.buffer().bytes());
    }
    if (!batch.fields.empty() || count == 0) continue;
    digests.push_back(
        DigestBytes(CallWithExamples("digest", split, examples, /*stream=*/0).cast<std::string>()));
  }
  fingerprint_ = CombineDigests(digests);
}

STARLING_REGISTER_PLUGIN(Dataset, PythonDataset, PythonDatasetConfig,
                         PluginFacts{"python",
                                     "datasets that you have in Python, such as torchvision's",
                                     /*source=*/"",
                                     /*aliases=*/{},
                                     /*limits=*/""});

}  // namespace
}  // namespace starling

#include "data/formats/array_store.h"

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <optional>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/substitute.h"
#include "core/ops/ops.h"
#include "core/status.h"
#include "data/formats/gzip_reader.h"

namespace starling {
namespace {

absl::Status NeedsName(const std::string& path, const std::vector<std::string>& names) {
  return absl::InvalidArgumentError(
      absl::StrCat(path, " holds arrays by name; say which one, as FILE:NAME; it has ",
                   absl::StrJoin(names, ", ")));
}

// A file and what is meant in it.
struct Address {
  std::string file, name;
  std::string ending;  // in small letters; empty if files of this kind are not read

  bool is_table() const {
    return absl::StartsWith(ending, ".csv") || absl::StartsWith(ending, ".tsv");
  }
};

Address AddressOf(absl::string_view place) {
  const std::string lower = absl::AsciiStrToLower(place) + ":";
  for (const char* ending :
       {".npz", ".safetensors", ".csv", ".tsv", ".csv.gz", ".tsv.gz", ".npy"}) {
    const size_t found = lower.find(absl::StrCat(ending, ":"));
    if (found == std::string::npos) continue;
    const size_t end = found + std::strlen(ending);
    if (ending == absl::string_view(".npy") && end < place.size()) continue;
    return {std::string(place.substr(0, end)),
            std::string(place.substr(std::min(end + 1, place.size()))), ending};
  }
  return {std::string(place), "", ""};
}

// Returns the line of Python that makes a .npy file of another program's file, or an empty string.
std::string HowToConvert(absl::string_view path) {
  const absl::string_view file = path.substr(path.rfind('/') + 1);
  const std::string name(file.substr(0, file.find(':')));
  if (absl::EndsWith(name, ".jsonl") || absl::EndsWith(name, ".json")) {
    return "; dataset \"python\" trains on whatever Python can read";
  }
  const std::pair<const char*, std::string> ways[] = {
      {".mat", "scipy.io.loadmat(\"$0\")[\"x\"]"},
      {".h5", "h5py.File(\"$0\")[\"x\"][:]"},
      {".hdf5", "h5py.File(\"$0\")[\"x\"][:]"},
      {".pkl", "pickle.load(open(\"$0\", \"rb\"))"},
      {".pt", "torch.load(\"$0\").numpy()"},
      {".pth", "torch.load(\"$0\").numpy()"},
      {".parquet", "pandas.read_parquet(\"$0\").to_numpy()"},
      {".xlsx", "pandas.read_excel(\"$0\").to_numpy()"}};
  for (const auto& [ending, way] : ways) {
    if (!absl::EndsWith(name, ending)) continue;
    return absl::StrCat("; in Python, numpy.save(\"x.npy\", ", absl::Substitute(way, name),
                        ") makes one");
  }
  return "";
}

std::vector<std::string> NamesIn(const SafetensorsFile& file) {
  std::vector<std::string> names;
  for (const auto& [name, tensor] : file.tensors()) names.push_back(name);
  for (const auto& [name, tensor] : file.others()) names.push_back(name);
  return names;
}

// Returns the format of a safetensors type that DType lacks, or nothing if it holds no numbers that
// data sets need.
std::optional<NumberFormat> FormatNamed(const std::string& dtype) {
  static const auto& formats = *new std::map<std::string, NumberFormat>{
      {"BOOL", {'b', 1}}, {"I8", {'i', 1}},  {"I16", {'i', 2}},
      {"U16", {'u', 2}},  {"U32", {'u', 4}}, {"U64", {'u', 8}}};
  const auto found = formats.find(dtype);
  return found == formats.end() ? std::nullopt : std::optional<NumberFormat>(found->second);
}

}  // namespace

std::string ArrayStore::PathOf(const std::string& file) const {
  const bool absolute = absl::StartsWith(file, "/") || directory_.empty();
  return absolute ? file : absl::StrCat(directory_, "/", file);
}

bool ArrayStore::IsTable(absl::string_view place) { return AddressOf(place).is_table(); }

absl::StatusOr<ShapedBuffer> ArrayStore::Get(absl::string_view place, DType table_type) {
  const Address address = AddressOf(place);
  const std::string path = PathOf(address.file);
  if (address.ending == ".npz") return FromNpz(path, address.name);
  if (address.ending == ".safetensors") return FromSafetensors(path, address.name);
  if (address.is_table()) return FromTable(path, address.name, table_type);
  if (address.ending.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat(path,
                     " is not FILE.npy, FILE.npz:NAME, FILE.safetensors:NAME or FILE.csv:COLUMN, "
                     "which are what is read",
                     HowToConvert(path)));
  }
  ASSIGN_OR_RETURN(auto mapping, MappedFile::Open(path));
  mappings_.push_back(std::move(mapping));
  return FromNpy(path, mappings_.back()->bytes());
}

absl::StatusOr<ShapedBuffer> ArrayStore::FromNpy(absl::string_view title, absl::string_view bytes) {
  auto array = ParseNpy(bytes);
  RETURN_IF_ERROR(WithContext(array.status(), title));
  return FromNumbers(title, array->format, std::move(array->shape), array->elements);
}

absl::StatusOr<ShapedBuffer> ArrayStore::FromNumbers(absl::string_view title,
                                                     const NumberFormat& format,
                                                     std::vector<int64_t> shape,
                                                     absl::string_view elements) {
  char* data = const_cast<char*>(elements.data());
  const bool aligned = reinterpret_cast<uintptr_t>(data) % static_cast<size_t>(format.bytes) == 0;
  if (IsUsable(format) && aligned) {
    const auto count = static_cast<int64_t>(elements.size()) / format.bytes;
    return ShapedBuffer{std::move(shape), {data, count, *TypeOf(format), Place::kHost}};
  }
  auto numbers = ReadNumbers(format, shape, elements);
  RETURN_IF_ERROR(WithContext(numbers.status(), title));
  converted_.push_back(*std::move(numbers));
  return ShapedBuffer{std::move(shape), converted_.back().buffer()};
}

absl::StatusOr<ShapedBuffer> ArrayStore::FromNpz(const std::string& path, const std::string& name) {
  auto& archive = archives_[path];
  if (archive == nullptr) {
    ASSIGN_OR_RETURN(archive, NpzFile::Open(path));
  }
  if (name.empty()) return NeedsName(path, archive->names());
  ASSIGN_OR_RETURN(std::string member, archive->Read(name));
  members_.push_back(std::move(member));
  return FromNpy(absl::StrCat(path, ": array \"", name, "\""), members_.back());
}

absl::StatusOr<ShapedBuffer> ArrayStore::FromSafetensors(const std::string& path,
                                                         const std::string& name) {
  auto& file = safetensors_[path];
  if (file == nullptr) {
    ASSIGN_OR_RETURN(file, SafetensorsFile::Open(path));
  }
  if (name.empty()) return NeedsName(path, NamesIn(*file));
  const std::string title = absl::StrCat(path, ": array \"", name, "\"");
  if (const auto found = file->tensors().find(name); found != file->tensors().end()) {
    const ShapedBuffer& tensor = found->second;
    if (!IsNarrower(tensor.values.type, DType::kF32)) return tensor;
    converted_.emplace_back(tensor.values.count, DType::kF32);
    ops::Convert(tensor.values, converted_.back().buffer());
    return ShapedBuffer{tensor.shape, converted_.back().buffer()};
  }
  const auto other = file->others().find(name);
  if (other == file->others().end()) return NoArrayError(path, name, NamesIn(*file));
  const OtherTensor& tensor = other->second;
  if (const auto format = FormatNamed(tensor.dtype)) {
    return FromNumbers(title, *format, tensor.shape, tensor.elements);
  }
  return absl::InvalidArgumentError(
      absl::StrCat(title, " holds ", tensor.dtype, ", which is not read; save tensor.float()"));
}

absl::StatusOr<const ArrayStore::Table*> ArrayStore::OpenTable(const std::string& path) {
  if (const auto found = tables_.find(path); found != tables_.end()) return &found->second;
  std::unique_ptr<MappedFile> file;
  auto unpacked = std::make_unique<std::string>();
  if (absl::EndsWithIgnoreCase(path, ".gz")) {
    ASSIGN_OR_RETURN(*unpacked, ReadUnpacked(path));
  } else {
    ASSIGN_OR_RETURN(file, MappedFile::Open(path));
  }
  ASSIGN_OR_RETURN(NumberTable numbers,
                   NumberTable::Read(path, file ? file->bytes() : *unpacked, file.get()));
  Table table = {std::move(file), std::move(unpacked), std::move(numbers)};
  notes_.insert(notes_.end(), table.numbers.notes().begin(), table.numbers.notes().end());
  if (totals_row_.empty()) totals_row_ = table.numbers.totals_row();
  return &tables_.emplace(path, std::move(table)).first->second;
}

absl::StatusOr<std::vector<std::string>> ArrayStore::Words(absl::string_view place) {
  const Address address = AddressOf(place);
  if (!address.is_table()) return std::vector<std::string>();
  ASSIGN_OR_RETURN(const Table* table, OpenTable(PathOf(address.file)));
  return table->numbers.Words(address.name);
}

absl::StatusOr<ShapedBuffer> ArrayStore::FromTable(const std::string& path,
                                                   const std::string& columns, DType type) {
  ASSIGN_OR_RETURN(const Table* table, OpenTable(path));
  ASSIGN_OR_RETURN(auto taken, table->numbers.Take(columns, type));
  if (absl::StrContains(columns, "..")) {
    ranges_.emplace(columns, absl::AsciiStrToLower(absl::StrJoin(taken.names, ",")));
  }
  converted_.push_back(std::move(taken.values));
  return ShapedBuffer{std::move(taken.shape), converted_.back().buffer()};
}

}  // namespace starling

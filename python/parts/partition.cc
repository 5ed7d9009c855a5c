// Partition "python": a starling.Partition. It is no part of starling._engine, which reads no data.
#include "data/partition.h"

#include <cstdint>
#include <cstring>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/random/random.h"
#include "core/registry.h"
#include "core/status.h"
#include "python/parts/part.h"

namespace starling {
namespace {

namespace py = pybind11;

template <typename T>
py::bytes CopyForPython(absl::Span<const T> values) {
  return {reinterpret_cast<const char*>(values.data()), values.size() * sizeof(T)};
}

class PythonPartition final : public Partition {
 public:
  static absl::StatusOr<std::unique_ptr<Partition>> Create(const PythonPartConfig& config,
                                                           const Partition::Context& context) {
    return std::make_unique<PythonPartition>(config, context);
  }

  PythonPartition(PythonPartConfig config, const Partition::Context& context)
      : config_(std::move(config)), context_(context) {}

  // Every process and every resumed run asks for itself, so two answers must be equal.
  absl::StatusOr<Assignment> Assign() const override {
    ASSIGN_OR_RETURN(const PythonPart part, PythonPart::Make(config_, kKind));
    ASSIGN_OR_RETURN(Assignment assignment, Ask(part));
    ASSIGN_OR_RETURN(const PythonPart twin, PythonPart::Make(config_, kKind));
    ASSIGN_OR_RETURN(const Assignment again, Ask(twin));
    if (assignment.owned == again.owned) return assignment;
    return part.Call("assign", [](const py::object& adapter) {
      adapter.attr("refuse")(
          "two calls return different examples, so workers would disagree; draw random numbers "
          "from the argument `random`");
    });
  }

 private:
  absl::StatusOr<Assignment> Ask(const PythonPart& part) const {
    Assignment assignment;
    // With a turn, the global generators follow the seed too.
    const absl::Status status = RunPython(StreamKey(context_.seed, Purpose::kPartition, 0, 1), [&] {
      for (const py::handle share : part.adapter->attr("assign")(
               context_.examples, CopyForPython(context_.labels), CopyForPython(context_.groups),
               context_.workers, StreamKey(context_.seed, Purpose::kPartition, 0, 0))) {
        const auto bytes = share.cast<std::string>();
        std::vector<int64_t>& owned = assignment.owned.emplace_back(bytes.size() / sizeof(int64_t));
        std::memcpy(owned.data(), bytes.data(), bytes.size());
      }
    });
    RETURN_IF_ERROR(WithContext(status, absl::StrCat(part.name, ".assign")));
    return assignment;
  }

  const PythonPartConfig config_;
  const Partition::Context context_;
};

STARLING_REGISTER_PLUGIN(Partition, PythonPartition, PythonPartConfig,
                         PluginFacts{"python", "a starling.Partition of yours (file, make)"});

}  // namespace
}  // namespace starling

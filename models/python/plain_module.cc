// The PlainModule of model "python". plain.py has its loop.
#include "models/plain_module.h"

#include <pybind11/stl.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "core/python/interpreter.h"
#include "core/status.h"
#include "models/python/python.pb.h"
#include "models/python/users_file.h"

namespace starling {
namespace {

namespace py = pybind11;

py::tuple ArrayOf(const std::vector<int64_t>& shape, Buffer values) {
  const py::object bytes = values.count == 0
                               ? py::object(py::bytearray())
                               : py::memoryview::from_memory(values.data, values.bytes());
  return py::make_tuple(std::string(DTypeName(values.type)), shape, bytes);
}

py::dict ArraysOf(const TensorMap& tensors) {
  py::dict arrays;
  for (const auto& [name, tensor] : tensors) {
    arrays[py::str(name)] = ArrayOf(tensor.shape, tensor.values);
  }
  return arrays;
}

class PlainPython final : public PlainModule {
 public:
  static absl::StatusOr<std::unique_ptr<PlainModule>> Create(const PluginRef& model,
                                                             const Model::Context& context) {
    PythonModelConfig config;
    if (!model.config().UnpackTo(&config)) {
      return absl::InvalidArgumentError("model \"python\" has no config");
    }
    auto plain = std::make_unique<PlainPython>();
    if (context.data != nullptr) plain->data_ = *context.data;
    RETURN_IF_ERROR(RunPython(context.seed, [&] {
      const UsersNet made = MakeUsersNet(config, context.seed);
      plain->file_ = Keep(made.file);
      plain->net_ = Keep(made.net);
      if (context.data == nullptr) return;
      plain->loop_ = Keep(ImportOfModel("plain").attr("Plain")(
          made.net, made.loss, GeneratorsOfFiles(), context.dtype == DType::kF64));
      plain->tolerance_ = plain->loop_->attr("tolerance")().cast<double>();
    }));
    return plain;
  }

  absl::StatusOr<double> Backward(const Batch& batch, uint64_t stream) override {
    return Call<double>(
        [&] { return loop_->attr("backward")(BatchOf(batch), stream, data_.users_own); });
  }

  absl::Status Descend(double lr) override {
    return RunPython(/*stream=*/0, [&] { loop_->attr("descend")(lr); });
  }

  absl::StatusOr<double> Evaluate(const Batch& batch) override {
    return Call<double>([&] { return loop_->attr("evaluate")(BatchOf(batch)); });
  }

  double tolerance() const override { return tolerance_; }

  absl::StatusOr<std::string> FirstDifference(Part part, const TensorMap& ours) override {
    return Call<std::string>(
        [&] { return loop_->attr("first_difference")(part == Part::kGradients, ArraysOf(ours)); });
  }

  absl::Status SavePretrained(const TensorMap& weights, bool adapter,
                              const std::string& folder) override {
    return RunPython(/*stream=*/0, [&] {
      ImportOfModel("pretrained")
          .attr("save")(*net_, file_->attr("__dict__"), ArraysOf(weights), adapter, folder);
    });
  }

 private:
  template <typename Result, typename Body>
  static absl::StatusOr<Result> Call(const Body& body) {
    Result result{};
    RETURN_IF_ERROR(RunPython(/*stream=*/0, [&] { result = body().template cast<Result>(); }));
    return result;
  }

  py::object BatchOf(const Batch& batch) const {
    if (batch.object != nullptr) return *static_cast<const py::object*>(batch.object.get());
    py::list values, names;
    for (size_t f = 0; f < batch.fields.size(); ++f) {
      const BatchField& field = batch.fields[f];
      values.append(ImportOfModel("plain").attr("tensor_of")(ArrayOf(field.shape, field.buffer()),
                                                             data_.fields[f].given_type));
      names.append(data_.fields[f].name);
    }
    if (data_.has_tuples) return py::tuple(values);
    return ImportOfModel("calls").attr("batch_of")(values, names, data_.has_keys);
  }

  DataSpec data_;
  KeptPython file_, net_, loop_;
  double tolerance_ = 0;
};

[[maybe_unused]] const bool registered = PlainModule::Register(&PlainPython::Create);

}  // namespace
}  // namespace starling

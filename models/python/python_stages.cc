// The stages of a module that is no torch.nn.Sequential. stages.py runs their layers.
#include <cstdint>
#include <vector>

#include "ATen/record_function.h"
#include "core/python/interpreter.h"
#include "models/python/python_tensors.h"
#include "models/python/python_user.h"
#include "models/python/users_file.h"

namespace starling {

namespace py = pybind11;

int64_t PythonUser::Trace(const std::vector<torch::Tensor>& fields) {
  Losses(fields, /*stream=*/0);  // which settles how forward is called
  // Observers of operators cannot read the tensors of a tracer.
  const at::RecordFunctionGuard unwatched(false);
  bool draws = false;
  ThrowUnlessOk(RunPython(/*stream=*/0, [&] {
    const py::cpp_function loss([&](int64_t examples) {
      std::vector<torch::Tensor> resized;
      resized.reserve(fields.size());
      for (const torch::Tensor& field : fields) {
        const torch::Tensor rows = torch::arange(examples, field.device()).remainder(field.size(0));
        resized.push_back(field.index_select(0, rows));
      }
      Call(BatchOf(resized));
    });
    traced_ =
        Keep(ImportOfModel("stages").attr("Layers")(*net_, loss, *name_, stages_, is_double_));
    traced_layers_ = traced_->attr("count").cast<int64_t>();
    draws = traced_->attr("draws").cast<bool>();
  }));
  if (draws) {  // A stage then seeds the generators itself.
    runners_[0].training.TakeTurns();
    runners_[0].evaluation.TakeTurns();
  }
  return traced_layers_;
}

TorchOutput PythonUser::TracedLayers(Range layers, const std::vector<torch::Tensor>& fields,
                                     uint64_t stream) {
  const bool has_input = layers.offset > 0;
  const int64_t end = layers.offset + layers.count;
  TorchOutput output;
  Run(0, stream, [&] {
    const py::cpp_function loss([&] {
      output = Call(BatchOf({fields.begin() + (has_input ? 1 : 0), fields.end()}));
    });
    const py::object rows = traced_->attr("run")(
        loss, tensors_->is_training(), py::make_tuple(layers.offset, end),
        has_input ? ToPython(fields[0]) : py::object(py::none()), batch->size, stream);
    if (end < traced_layers_) output.losses = FromPython(rows, "what a stage returns");
  });
  return output;
}

}  // namespace starling

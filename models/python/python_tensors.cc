#include "models/python/python_tensors.h"

#include <stdexcept>
#include <utility>

#include "absl/strings/str_cat.h"
#include "torch/csrc/autograd/python_variable.h"

namespace starling {

namespace py = pybind11;

py::object ToPython(const torch::Tensor& tensor) {
  return py::reinterpret_steal<py::object>(THPVariable_Wrap(tensor));
}

torch::Tensor FromPython(py::handle object, const std::string& what) {
  if (!THPVariable_Check(object.ptr())) {
    throw std::invalid_argument(
        absl::StrCat(what, " must be a tensor; it is ",
                     py::str(py::type::of(object).attr("__name__")).cast<std::string>()));
  }
  return THPVariable_Unpack(object.ptr());
}

void ThrowUnlessOk(const absl::Status& status) {
  if (!status.ok()) throw std::runtime_error(std::string(status.message()));
}

torch::nn::Module* PythonTensors::OwnerOf(std::string* name) {
  torch::nn::Module* module = this;
  size_t begin = 0;
  for (size_t dot; (dot = name->find('.', begin)) != std::string::npos; begin = dot + 1) {
    torch::nn::Module*& child = children_by_path_[name->substr(0, dot)];
    if (child == nullptr) {
      child = module
                  ->register_module(name->substr(begin, dot - begin),
                                    std::make_shared<torch::nn::Module>())
                  .get();
    }
    module = child;
  }
  name->erase(0, begin);
  return module;
}

PythonTensors::PythonTensors(KeptPython net, const py::handle& entries) : net_(std::move(net)) {
  for (const py::handle entry : entries) {
    const auto name = entry.attr("name").cast<std::string>();
    const py::object owner = entry.attr("owner"), key = entry.attr("key"), value = owner[key];
    const torch::Tensor tensor = value.is_none() ? torch::empty(0) : FromPython(value, name);
    if (tensor.layout() != torch::kStrided) {
      if (!tensor.requires_grad()) continue;  // such as the adjacency matrix of a graph
      throw std::invalid_argument(absl::StrCat("the parameter \"", name, "\" is sparse"));
    }
    const auto replace = [&](const torch::Tensor& first) { owner[key] = ToPython(first); };
    if (!shared_.Add(name, tensor, replace)) continue;
    if (!entry.attr("is_exported").cast<bool>()) unexported.insert(name);
    std::string last = name;
    torch::nn::Module* const module = OwnerOf(&last);
    const bool is_parameter = entry.attr("is_parameter").cast<bool>();
    if (is_parameter && tensor.requires_grad()) {
      module->register_parameter(last, tensor);
      continue;
    }
    module->register_buffer(last, tensor);
    if (value.is_none()) unset.insert(name);
    if (is_parameter) {
      frozen.insert(name);
    } else {
      tracked_.push_back({Keep(owner), key.cast<std::string>(), name, tensor, {}});
    }
  }
}

void PythonTensors::train(bool on) {
  torch::nn::Module::train(on);
  ThrowUnlessOk(RunPython(std::nullopt, [&] { net_->attr("train")(on); }));
}

void PythonTensors::HandOutBuffers() const {
  if (unset.empty()) return;
  for (const Tracked& buffer : tracked_) {
    if (unset.count(buffer.name) == 0) continue;
    (*buffer.owner)[py::str(buffer.key)] =
        buffer.tensor.numel() > 0 ? ToPython(buffer.tensor) : py::none();
  }
}

void PythonTensors::TakeBackBuffers(bool passes_overlap) {
  for (Tracked& buffer : tracked_) {
    if (buffer.is_cache) continue;
    const py::str key(buffer.key);
    const py::object value = (*buffer.owner)[key];
    const torch::Tensor now = value.is_none() ? torch::Tensor() : FromPython(value, buffer.name);
    if (now.is_same(buffer.tensor) || (!now.defined() && buffer.tensor.numel() == 0)) continue;
    buffer.is_cache = unexported.count(buffer.name) > 0 &&
                      (!now.defined() || now.sizes() != buffer.tensor.sizes());
    if (buffer.is_cache) continue;
    if (is_training()) {
      if (passes_overlap) {
        throw std::invalid_argument(absl::StrCat(
            "forward sets the buffer \"", buffer.name,
            "\" anew, and a stage may begin a pass before the one before it has ended; change it "
            "in place, or let pipeline.stages be 1"));
      }
      buffer.next = FromPython(value, buffer.name).detach();
    }
    (*buffer.owner)[key] = ToPython(buffer.tensor);
  }
}

void PythonTensors::KeepBuffers() {
  const torch::NoGradGuard no_grad;
  for (Tracked& buffer : tracked_) {
    const torch::Tensor next = std::exchange(buffer.next, torch::Tensor());
    if (!next.defined()) continue;
    if (next.sizes() == buffer.tensor.sizes()) {
      buffer.tensor.copy_(next);
    } else {
      buffer.tensor.set_data(next.clone(at::MemoryFormat::Contiguous));
    }
  }
}

void PythonTensors::ForgetPass() {
  for (Tracked& buffer : tracked_) {
    buffer.next.reset();
    buffer.is_cache = false;
  }
}

}  // namespace starling

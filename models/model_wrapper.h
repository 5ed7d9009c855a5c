// A model that hands every call to another one. Subclasses override what they change.
#ifndef MODELS_MODEL_WRAPPER_H_
#define MODELS_MODEL_WRAPPER_H_

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "models/model.h"

namespace starling {

class ModelWrapper : public Model {
 public:
  explicit ModelWrapper(std::unique_ptr<Model> model) : model_(std::move(model)) {}

  const Layout& layout() const override { return model_->layout(); }
  absl::Status Initialize(uint64_t stream, Buffer x) override {
    return model_->Initialize(stream, x);
  }
  absl::Status Bind(Buffer x, Buffer g) override { return model_->Bind(x, g); }
  absl::StatusOr<Forwarded> Forward(const Batch& batch, Buffer input, uint64_t stream,
                                    int pass) override {
    return model_->Forward(batch, input, stream, pass);
  }
  absl::StatusOr<Buffer> Backward(int pass, Buffer gradient, const BucketReady& ready) override {
    return model_->Backward(pass, gradient, ready);
  }
  absl::StatusOr<Buffer> Evaluate(const Batch& batch, Buffer input, MetricSums* sums) override {
    return model_->Evaluate(batch, input, sums);
  }
  absl::StatusOr<std::vector<std::vector<int64_t>>> Translate(const Batch& batch) override {
    return model_->Translate(batch);
  }
  absl::StatusOr<std::unique_ptr<LeastSquares>> Layer(int64_t layer,
                                                      const NextBatch& next) override {
    return model_->Layer(layer, next);
  }
  absl::Status SetUnits(const DealtUnits& units, bool scaled) override {
    return model_->SetUnits(units, scaled);
  }
  absl::Status VisitState(StateVisitor* visitor) override { return model_->VisitState(visitor); }
  absl::Status VisitFrozen(StateVisitor* visitor) override { return model_->VisitFrozen(visitor); }
  ModelTraits traits() const override { return model_->traits(); }
  std::map<std::string, std::string> other_names() const override { return model_->other_names(); }
  bool host_only() const override { return model_->host_only(); }

 protected:
  const std::unique_ptr<Model> model_;
};

}  // namespace starling

#endif  // MODELS_MODEL_WRAPPER_H_

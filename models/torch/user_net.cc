#include "models/torch/user_net.h"

#include <utility>

#include "models/torch/tensors.h"

namespace starling {

UserNet::UserNet(const Model::Context& context, Options options)
    : options(options),
      threads(context.threads),
      losses(context),
      has_own_types_(context.data->users_own),
      type_(ScalarTypeOf(context.dtype)) {}

std::vector<UserNet::Way> UserNet::Ways(std::optional<torch::ScalarType> narrow) {
  using Types = Way::Types;
  narrow_ = narrow;
  if (!options.as_state_dict) return {Way()};
  std::vector<Way> ways;
  for (const bool other_call : {false, true}) {
    if (other_call && !has_other_call()) break;
    if (has_own_types_ && type_ == torch::kFloat32) ways.push_back({Types::kAsGiven, other_call});
    if (has_own_types_) ways.push_back({Types::kFloats, other_call});
    if (narrow) ways.push_back({Types::kNarrow, other_call});
    ways.push_back({Types::kWidened, other_call});
  }
  return ways;
}

torch::Tensor UserNet::Handed(const torch::Tensor& values, const std::string& given_type) const {
  static constexpr std::pair<const char*, torch::ScalarType> kGiven[] = {
      {"bool", torch::kBool},        {"uint8", torch::kUInt8}, {"int8", torch::kInt8},
      {"int16", torch::kInt16},      {"int32", torch::kInt32}, {"float16", torch::kFloat16},
      {"bfloat16", torch::kBFloat16}};
  torch::ScalarType type = values.scalar_type();
  for (const auto& [name, given] : kGiven) type = given_type == name ? given : type;
  if (way.types == Way::Types::kAsGiven) return values.to(type);
  if (values.is_complex()) return values.to(c10::toComplexType(type_));
  if (values.is_floating_point()) {
    return values.to(way.types == Way::Types::kNarrow ? *narrow_ : type_);
  }
  return values.to(way.types == Way::Types::kWidened || !has_own_types_ ? torch::kInt64 : type);
}

}  // namespace starling

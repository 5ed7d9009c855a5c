#include "experiments/plan/faults/conditions.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/types/span.h"
#include "core/random/random.h"

namespace starling {
namespace {

int AttackersIn(const Conditions& conditions) {
  return std::max(conditions.byzantine_workers(), conditions.byzantine_ranks_size());
}

template <typename... Words>
Problem OfCondition(const char* field, const Words&... words) {
  const std::string path = absl::StrCat("conditions.", field);
  return {path, absl::StrCat(path, words...)};
}

void CheckAttackers(const Conditions& conditions, int workers, std::vector<Problem>* problems) {
  const bool by_rank = conditions.byzantine_ranks_size() > 0;
  if (by_rank && conditions.has_byzantine_workers()) {
    problems->push_back(
        OfCondition("byzantine_ranks", " and conditions.byzantine_workers are both set; give one"));
  } else if (AttackersIn(conditions) >= workers) {
    problems->push_back(OfCondition(by_rank ? "byzantine_ranks" : "byzantine_workers", " makes ",
                                    AttackersIn(conditions), " of ", workers,
                                    " workers Byzantine; at least one must be honest"));
  }
  std::set<int> seen;
  for (const int rank : conditions.byzantine_ranks()) {
    if (rank < workers && seen.insert(rank).second) continue;
    problems->push_back(OfCondition("byzantine_ranks", " has ", rank,
                                    "; name each of the workers 0 to ", workers - 1,
                                    " at most once"));
  }
  if (AttackersIn(conditions) > 0 && !conditions.has_attack()) {
    problems->push_back(OfCondition(
        "attack", " is missing; it is SIGN_FLIP, NOISE, LABEL_FLIP or A_LITTLE_IS_ENOUGH"));
  }
  if ((conditions.has_attack() || conditions.has_attack_scale()) && !by_rank &&
      !conditions.has_byzantine_workers()) {
    problems->push_back(OfCondition("byzantine_workers", " is missing, so nobody would attack"));
  }
  if (!std::isfinite(conditions.attack_scale())) {
    problems->push_back(OfCondition("attack_scale", " must be finite"));
  }
}

}  // namespace

void CheckConditions(const Experiment& config, std::vector<Problem>* problems) {
  const Conditions& conditions = config.conditions();
  if (conditions.sampled_workers() > config.workers()) {
    problems->push_back(OfCondition("sampled_workers", " is ", conditions.sampled_workers(),
                                    ", but workers is only ", config.workers()));
  }
  CheckAttackers(conditions, config.workers(), problems);
}

bool SamplesWorkers(const Experiment& config) {
  const int sampled = config.conditions().sampled_workers();
  return sampled > 0 && sampled < config.workers();
}

bool ForgesMessages(const Experiment& config) {
  return AttackersIn(config.conditions()) > 0 && !FlipsLabels(config);
}

bool FlipsLabels(const Experiment& config) {
  const Conditions& conditions = config.conditions();
  return AttackersIn(conditions) > 0 && conditions.attack() == Conditions::LABEL_FLIP;
}

ConditionOptions ConditionOptionsOf(const Experiment& config) {
  const Conditions& conditions = config.conditions();
  ConditionOptions options;
  if (SamplesWorkers(config)) options.sampled_workers = conditions.sampled_workers();
  options.message_loss = conditions.message_loss();
  std::vector<int>& attackers = options.attackers;
  attackers.assign(conditions.byzantine_ranks().begin(), conditions.byzantine_ranks().end());
  if (conditions.byzantine_workers() > 0) {
    attackers.resize(config.workers());
    std::iota(attackers.begin(), attackers.end(), 0);
    Random(StreamKey(config.seed(), Purpose::kAttack, /*worker=*/0, /*step=*/0))
        .Shuffle(absl::MakeSpan(attackers));
    attackers.resize(conditions.byzantine_workers());
  }
  std::sort(attackers.begin(), attackers.end());
  if (conditions.has_attack_scale()) options.scale = conditions.attack_scale();
  if (!ForgesMessages(config)) return options;
  options.forgery = conditions.attack() == Conditions::SIGN_FLIP ? Forgery::kSignFlip
                    : conditions.attack() == Conditions::NOISE   ? Forgery::kNoise
                                                                 : Forgery::kALittleIsEnough;
  return options;
}

std::string ConditionsText(const Experiment& config) {
  constexpr size_t kMostRanks = 16;
  const ConditionOptions options = ConditionOptionsOf(config);
  std::string text;
  if (options.sampled_workers > 0) {
    absl::StrAppend(&text, "  each communication round samples ", options.sampled_workers, " of ",
                    config.workers(), " workers\n");
  }
  if (options.message_loss > 0) {
    absl::StrAppend(&text, "  each message is lost with probability ", options.message_loss, "\n");
  }
  if (options.attackers.empty()) return text;
  const auto shown = absl::MakeConstSpan(options.attackers).subspan(0, kMostRanks);
  return absl::StrCat(text, "  Byzantine workers (",
                      Conditions::Attack_Name(config.conditions().attack()),
                      "), left out of all scores: ", absl::StrJoin(shown, ", "),
                      shown.size() < options.attackers.size() ? ", ..." : "", "\n");
}

}  // namespace starling

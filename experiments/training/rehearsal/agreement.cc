#include "experiments/training/rehearsal/agreement.h"

#include <cmath>

#include "absl/strings/cord.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "core/config/text.h"
#include "core/python/part_names.h"
#include "core/status.h"
#include "optim/disagreement.h"

namespace starling {
namespace {

// By how much a factor that is exactly 1 may be measured wrong. With a compressor errors differ
// from mixing to mixing, and the tensors of the measurement are smaller than a model's.
constexpr double kTolerance = 1e-6, kCompressedTolerance = 0.01;
// From this factor on the user is told that the workers hardly come together. They then need more
// than 200 mixings to come ten times closer.
constexpr double kSlow = 0.99;

// How many smaller values of mixing.gamma are tried for a method in Python, whose dry runs are
// slow.
constexpr int kGammasInPython = 3;

// Marks the errors of CheckAgreement, which carry the factor.
constexpr char kGrowthPayload[] = "starling/disagreement_growth";

absl::StatusOr<std::optional<double>> GrowthWith(const MixingPlan& plan, double gamma) {
  MixingOptions mixing = MixingOptionsOf(plan.config.mixing(), plan.compressor.get());
  mixing.gamma = gamma;
  return DisagreementGrowth(plan.config.algorithm(), plan.topology.get(), mixing);
}

// Returns what a user can do about workers whose differences grow by the factor `refused`.
std::string WayOut(const MixingPlan& plan, double refused) {
  const Mixing& mixing = plan.config.mixing();
  const bool in_python =
      plan.config.algorithm().name() == "python" || mixing.compressor().name() == "python";
  std::string way = "use another topology";
  int tried = 0;
  for (double gamma = mixing.gamma() / 2; gamma > 0.01; gamma /= 2) {
    const auto growth = GrowthWith(plan, gamma);
    if (growth.ok() && !*growth) {
      way = absl::StrFormat("use mixing { gamma: %.4g }, with which no growth is found", gamma);
      break;
    }
    if (!growth.ok() || NeverAgree(**growth, mixing)) {
      const bool helps = growth.ok() && **growth < refused - kTolerance;
      if (in_python && (!helps || ++tried == kGammasInPython)) break;
      continue;
    }
    way = absl::StrFormat("use mixing { gamma: %.4g }, which makes it %.4f", gamma, **growth);
    break;
  }
  // The config of the algorithm has all of its fields here.
  const bool has_momentum = absl::StrContains(PrintText(plan.config.algorithm()), "momentum");
  return absl::StrCat(way, has_momentum ? ", or less momentum" : "");
}

}  // namespace

bool NeverAgree(double growth, const Mixing& mixing) {
  return mixing.has_compressor() ? growth > 1 + kCompressedTolerance : growth > 1 - kTolerance;
}

absl::StatusOr<std::string> CheckAgreement(MixingPlan* plan, const TextLocations& locations) {
  const Mixing& mixing = plan->config.mixing();
  const std::string algorithm =
      absl::StrCat("algorithm \"", ShownName(plan->config.algorithm()), "\": ");
  const auto measured = GrowthWith(*plan, mixing.gamma());
  if (!measured.ok()) {
    return ProblemsStatus({{"algorithm", absl::StrCat(algorithm, "mixing without gradients fails: ",
                                                      measured.status().message())}},
                          locations);
  }
  const std::optional<double> growth = *measured;
  plan->disagreement_growth = growth;
  if (plan->topology == nullptr) return "";
  if (!growth) return "    whether mixing brings the workers together was not measured\n";
  if (*growth == 0) return "    mixing makes all workers equal\n";
  const std::string found =
      absl::StrFormat("over \"%s\" each mixing multiplies the differences between workers by %.4f",
                      ShownName(plan->config.topology()), *growth);
  if (NeverAgree(*growth, mixing)) {
    const std::string never =
        absl::StrCat(algorithm, "without gradients, ", found, ", so they never reach consensus");
    if (!mixing.allow_divergence()) {
      const std::string text = absl::StrCat(never, "; ", WayOut(*plan, *growth),
                                            ". To train all the same, set mixing.allow_divergence");
      absl::Status refused = ProblemsStatus({{"algorithm", text}}, locations);
      refused.SetPayload(kGrowthPayload, absl::Cord(absl::StrFormat("%.17g", *growth)));
      return refused;
    }
    plan->notes.push_back(absl::StrCat(never, ", which mixing.allow_divergence allows"));
  } else if (*growth >= kSlow) {
    plan->notes.push_back(absl::StrCat(algorithm, "its workers hardly reach consensus: ", found));
  }
  std::string text =
      absl::StrFormat("    each mixing multiplies what workers differ in by %.4f\n", *growth);
  if (*growth > 0.5 && *growth < 1 && plan->facts.takes_compressor) {  // it takes rounds, too
    const double rounds = mixing.rounds() * std::log(0.5) / std::log(*growth);
    absl::StrAppendFormat(&text, "    mixing { rounds: %.0f } would leave less than half of it\n",
                          std::ceil(rounds));
  }
  return text;
}

std::optional<double> RefusedGrowth(const absl::Status& error) {
  const auto payload = error.GetPayload(kGrowthPayload);
  double growth;
  if (!payload || !absl::SimpleAtod(std::string(*payload), &growth)) return std::nullopt;
  return growth;
}

}  // namespace starling

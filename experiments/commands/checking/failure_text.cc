#include "experiments/commands/checking/failure_text.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"

namespace starling {
namespace {

constexpr std::pair<const char*, const char*> kCausesByTest[] = {
    {"BitsDependNeitherOnBucketsNorOnOverlap",
     "The result changes with the size of the buckets or with mixing.overlap, or from one run to "
     "the next."},
    {"EstimatingAndRestartingChangeNoBits",
     "A run that is evaluated or resumed ends with other weights, so some state is missing from "
     "its checkpoints."},
    {"CompressedMessagesKeepBitsAndSurviveARestart",
     "With a compressor, the result changes with the buckets or after a resume. If the algorithm "
     "takes none, set takes_compressor to false."},
    {"HonoursOrRefusesStaleValues", "It neither follows mixing.staleness nor refuses it."},
    {"KeepsTheAverage",
     "Without gradients, its steps move the workers' mean. Push-sum must weigh that mean. If the "
     "mean is meant to move, set keeps_average to false."},
    {"KeepsTheAverageOfThoseWhoAreThere",
     "The workers' mean moves when some of them leave or return."},
    {"EqualParametersStayEqualWhereClaimed",
     "It claims equals_mean_gradient, but its workers do not all follow the mean gradient."},
    {"RepeatsItselfWhereClaimed",
     "Two runs with the same seed end with different weights, or with ones that are not finite."},
    {"SendsWhenAndWhatIsClaimed", "Its traffic is not what it declares."},
    {"AWeightedMeanDoesNotOvershoot",
     "The weighted mean of its messages is larger than their values allow."},
    {"AddsMessagesUp", "Decoding several messages together differs from decoding them one by one."},
    {"AddsWithWeights", "Decoding with a weight does not add that multiple of the message."},
    {"AllocatesNothingForATensorItHasSeen",
     "It allocates memory for a tensor that it has compressed before."},
    {"FollowsPowersOfTwo",
     "Scaling the input by a power of two does not scale the result exactly."},
    {"GivesTheSameBitsOnEveryVectorUnit", "Its result depends on the SIMD instruction set."},
    {"HidesNothingThatIsNotFinite",
     "An input with NaN or infinity is decoded as finite, which would hide a divergence."},
    {"IsRightInTheMeanIfItSaysSo", "It is biased: the mean of its results differs from the input."},
    {"KeepsItsErrorWithinTheBound",
     "Its error is larger than its input. If it is meant to be unbiased instead, pass --unbiased."},
    {"RefusesMessagesOfAnotherLength", "It accepts a message of the wrong length."},
    {"SendsZerosAsZeros", "An input of zeros is not decoded as zeros."},
    {"ServesSeveralThreadsAtOnce", "Its result changes when several threads use it at once."},
    {"TakesNoHarmFromDamagedMessages", "It does not survive a damaged message."},
    {"WritesEveryByteOfAMessage", "It leaves part of a message unwritten."},
    {"IsWhatItSays",
     "Its mixing matrices are invalid, differ between two calls, or lack a property that it "
     "claims."},
    {"OneWorkerKeepsItsValue", "The mixing matrix of a single worker is not 1."},
    {"ServesExactlyTheLegalWorlds", "It fails for a number of workers that it claims to serve."},
};

bool IsPartOfAssertion(absl::string_view line) {
  constexpr const char* kBeginnings[] = {"Expected", "Value of", "The difference between", "  ",
                                         "Google Test trace"};
  return absl::StrContains(line, " evaluates to ") ||
         absl::c_any_of(kBeginnings, [&](const char* one) { return absl::StartsWith(line, one); });
}

}  // namespace

std::string ExplainFailure(absl::string_view test, absl::string_view message) {
  // The plug-in itself has failed, and its error names the cause.
  if (absl::ConsumePrefix(&message, "Failed\n")) return std::string(message);
  const auto* const cause =
      absl::c_find_if(kCausesByTest, [&](const auto& entry) { return entry.first == test; });
  if (cause == std::end(kCausesByTest)) return std::string(message);
  std::string text = cause->second;
  const char* separator = "\nDetails: ";
  for (const absl::string_view line : absl::StrSplit(message, '\n', absl::SkipEmpty())) {
    if (!IsPartOfAssertion(line)) absl::StrAppend(&text, std::exchange(separator, "\n"), line);
  }
  return text;
}

}  // namespace starling

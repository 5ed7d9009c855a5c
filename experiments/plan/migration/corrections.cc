#include "experiments/plan/migration/corrections.h"

#include <algorithm>
#include <initializer_list>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "core/config/text.h"

namespace starling {
namespace {

struct Correction {
  int format;  // the first format with the right result
  absl::string_view text;
  bool (*applies)(const Experiment& config, const RunSymptoms& symptoms);
};

bool IsOneOf(const PluginRef& plugin, std::initializer_list<absl::string_view> names) {
  return std::find(names.begin(), names.end(), plugin.name()) != names.end();
}

constexpr Correction kCorrections[] = {
    {2, "train.micro_batches no longer changes the augmentation and the text offsets of examples",
     [](const Experiment& config, const RunSymptoms&) {
       return config.train().micro_batches() > 1 &&
              IsOneOf(config.dataset(), {"cifar10", "imagefolder", "text", "tokens"});
     }},
    {2, "losses and gradients are means over all target tokens, not over workers and micro-batches",
     [](const Experiment& config, const RunSymptoms&) {
       return IsOneOf(config.dataset(), {"translation"});
     }},
    {2, "PNG files with a gamma chunk and CMYK JPEG files are decoded as Pillow decodes them",
     [](const Experiment& config, const RunSymptoms&) {
       return IsOneOf(config.dataset(), {"imagefolder"});
     }},
    {2, "state that a TorchScript module reassigns while it trains is saved and averaged",
     [](const Experiment& config, const RunSymptoms&) {
       return IsOneOf(config.model(), {"torchscript"});
     }},
    {2,
     "simulated messages no longer block their sender while in flight, and all-reduce traffic "
     "is counted when it starts",
     [](const Experiment& config, const RunSymptoms&) {
       return IsOneOf(config.backend(), {"sim"});
     }},
    {2, "model paced rounds its training loss differently, which changes no parameter",
     [](const Experiment& config, const RunSymptoms&) {
       return IsOneOf(config.model(), {"paced"});
     }},
    {2, "convolutions on GPUs no longer round to TF32 unless train.tf32 is set",
     [](const Experiment& config, const RunSymptoms&) {
       return IsOneOf(config.backend(), {"nccl"}) ||
              absl::StrContains(PrintText(config.backend()), "\"cuda");
     }},
    {2, "a loss above 1e12 counts as diverged, and the step that diverges is not applied",
     [](const Experiment&, const RunSymptoms& symptoms) { return symptoms.diverged; }},
    {2, "an evaluation without examples reports no loss instead of 0",
     [](const Experiment&, const RunSymptoms& symptoms) { return symptoms.lacks_validation; }},
    {3, "a module that comes in evaluation mode is trained in training mode from the first step",
     [](const Experiment& config, const RunSymptoms&) {
       return IsOneOf(config.model(), {"python", "torchscript"});
     }},
    {3,
     "a user's loss is weighted by its own denominator, dictionaries reach a module by keyword, "
     "and the first pass uses real examples and leaves no trace",
     [](const Experiment& config, const RunSymptoms&) {
       return IsOneOf(config.model(), {"python", "torchscript"});
     }},
    {3, "generators that a Python data set or module makes for itself follow the seed",
     [](const Experiment& config, const RunSymptoms&) {
       return IsOneOf(config.model(), {"python"}) || IsOneOf(config.dataset(), {"python"});
     }},
    {3,
     "a parameter that forward reassigns keeps getting updates, and a backward pass inside the "
     "loss "
     "adds to the gradient",
     [](const Experiment& config, const RunSymptoms&) {
       return IsOneOf(config.model(), {"python"});
     }},
    {3, "random_k sends nothing of a parameter without elements",
     [](const Experiment& config, const RunSymptoms&) {
       return IsOneOf(config.model(), {"python", "torchscript"}) &&
              IsOneOf(config.mixing().compressor(), {"random_k"});
     }},
    {3, "the simulated messages of an exchange run concurrently, also if one receiver is late",
     [](const Experiment& config, const RunSymptoms&) {
       return IsOneOf(config.backend(), {"sim"});
     }},
    {3, "a gzipped corpus is unpacked",
     [](const Experiment& config, const RunSymptoms&) {
       return IsOneOf(config.dataset(), {"text"}) &&
              absl::StrContains(PrintText(config.dataset()), ".gz");
     }},
    {3, "a table's first row is an example if it is like the others, also with a gap or a word",
     [](const Experiment& config, const RunSymptoms&) {
       return IsOneOf(config.dataset(), {"tensor_file"}) &&
              absl::StrContains(PrintText(config.dataset()), "sv:");
     }},
    {3, "the header of a topology file decides its columns, and 2,5 between tabs is a weight",
     [](const Experiment& config, const RunSymptoms&) {
       return IsOneOf(config.topology(), {"from_file", "edge_list"});
     }},
    {7,
     "the rule of overlapped_diloco has changed from its revision 1: SGD and decoupled weight "
     "decay "
     "act at the given rate, and spike_factor admits steps that are harmless or recur",
     [](const Experiment& config, const RunSymptoms& symptoms) {
       const std::string algorithm = PrintText(config.algorithm());
       return IsOneOf(config.algorithm(), {"overlapped_diloco"}) &&
              !absl::StrContains(symptoms.stored_config, "revision: 2") &&
              (absl::StrContains(algorithm, "scale_inner_lr: true") ||
               absl::StrContains(algorithm, "spike_factor:"));
     }},
};

}  // namespace

std::vector<std::string> CorrectionsSince(int format, const Experiment& config,
                                          const RunSymptoms& symptoms) {
  std::vector<std::string> found;
  for (const Correction& correction : kCorrections) {
    if (correction.format <= format || !correction.applies(config, symptoms)) continue;
    found.push_back(
        absl::StrCat("correction in format ", correction.format, ": ", correction.text));
  }
  const bool is_federated =
      config.conditions().sampled_workers() > 0 || IsOneOf(config.algorithm(), {"python"});
  if (symptoms.lacks_version && is_federated) {  // Version 0.4.0 has kept format 4.
    found.emplace_back(
        "correction in version 0.4.0: under the federated baselines and under client sampling, "
        "buffers such as the statistics of batch norm follow the method");
  }
  return found;
}

}  // namespace starling

#include "data/parts/open.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/config/worker_placeholder.h"
#include "core/python/error_payloads.h"
#include "core/registry.h"
#include "core/status.h"
#include "data/formats/npy.h"
#include "data/parts/description.h"

namespace starling {
namespace {

using Parts = std::vector<std::shared_ptr<const Dataset>>;

absl::Status OfWorker(const absl::Status& status, int worker) {
  return WithContext(status, absl::StrCat("the data of worker ", worker));
}

absl::StatusOr<std::shared_ptr<const Dataset>> Create(const PartSource& source, int worker,
                                                      const Numbering& numbering) {
  Dataset::Context context = source.context;
  context.workers = 1;
  context.is_part = true;
  context.numbering = numbering;
  auto part = Registry<Dataset>::Global().Create(ForWorker(source.dataset, worker), context);
  RETURN_IF_ERROR(OfWorker(part.status(), worker));
  return std::shared_ptr<const Dataset>(*std::move(part));
}

bool AreEqual(const Numbering& a, const Numbering& b) {
  return a.classes == b.classes && a.tokens == b.tokens && a.first_feature == b.first_feature &&
         a.end_feature == b.end_feature;
}

absl::Status Renumber(const PartSource& source, int worker, const DataPart& described,
                      const Numbering& common, std::shared_ptr<const Dataset>* part) {
  if (AreEqual((*part)->spec().numbering, common)) return absl::OkStatus();
  part->reset();
  ASSIGN_OR_RETURN(*part, Create(source, worker, common));
  bool fits = AreEqual((*part)->spec().numbering, common);
  for (int split = 0; split < described.examples_size(); ++split) {
    fits = fits && (*part)->size(static_cast<Split>(split)) == described.examples(split);
  }
  if (fits) return absl::OkStatus();
  return OfWorker(absl::FailedPreconditionError("they have changed since they were first read"),
                  worker);
}

// Returns the notes of the opened parts, each once, and says if two parts are the same.
std::vector<std::string> NotesOn(const std::vector<DataPart>& parts, const Parts& opened) {
  constexpr size_t kMostNotes = 12;
  std::vector<std::string> notes, seen;
  std::map<uint64_t, size_t> first_with;
  for (size_t worker = 0; worker < parts.size(); ++worker) {
    const auto [first, is_new] = first_with.emplace(parts[worker].fingerprint(), worker);
    if (!is_new && notes.empty()) {
      notes.push_back(absl::StrCat("workers ", first->second, " and ", worker,
                                   " have the same data, although the config has {worker}"));
    }
  }
  for (size_t worker = 0; worker < parts.size(); ++worker) {
    if (opened[worker] == nullptr) continue;
    for (const std::string& note : opened[worker]->spec().notes) {
      if (notes.size() == kMostNotes || std::count(seen.begin(), seen.end(), note) > 0) continue;
      seen.push_back(note);
      notes.push_back(absl::StrCat("worker ", worker, ": ", note));
    }
  }
  return notes;
}

absl::Status WithWayForOneSite(const absl::Status& status) {
  const bool lacks_file = absl::IsNotFound(status)
                              ? !status.GetPayload(kNoArrayPayload)
                              : status.GetPayload(kFileNotFoundPayload).has_value();
  if (!lacks_file) return status;
  return {
      status.code(),
      absl::StrCat(status.message(),
                   "\n  This process needs the data of all workers. A site that has only its "
                   "own trains with backend\n  \"tcp\" or \"mpi\" and checks a config with "
                   "`verify --worker=R`. To repeat a run, all sites train\n  its "
                   "config.textproto again without min_workers, and compare the state digests")};
}

}  // namespace

absl::StatusOr<OpenedPart> OpenPart(const PartSource& source, int worker) {
  ASSIGN_OR_RETURN(std::shared_ptr<const Dataset> data, Create(source, worker, {}));
  if (data->graph() != nullptr) {
    return absl::InvalidArgumentError(absl::StrCat(
        "dataset \"", source.dataset.name(),
        "\" is a graph, which every worker must have whole, so it takes no {worker}; partitions "
        "\"min_cut\" and \"random_nodes\" divide one graph"));
  }
  if (data->size(Split::kTrain) == 0) {
    return OfWorker(absl::InvalidArgumentError("there is no training example"), worker);
  }
  DataPart description = DescribePart(*data, source.with_lengths);
  return OpenedPart{std::move(data), std::move(description)};
}

absl::StatusOr<std::shared_ptr<const JoinedDataset>> JoinParts(const PartSource& source,
                                                               std::vector<DataPart> parts,
                                                               Parts opened) {
  const auto own =
      std::find_if(opened.begin(), opened.end(), [](const auto& part) { return part != nullptr; });
  ASSIGN_OR_RETURN(DataSpec spec, CommonSpec(parts, (*own)->spec()));
  for (int worker = 0; worker < static_cast<int>(parts.size()); ++worker) {
    if (source.context.needs_size && parts[worker].examples(0) == DataSpec::kEndless) {
      return absl::FailedPreconditionError(
          absl::StrCat("train.epochs needs the length of the stream of worker ", worker,
                       ", which is absent; give train.max_steps instead"));
    }
    if (opened[worker] == nullptr) continue;
    RETURN_IF_ERROR(Renumber(source, worker, parts[worker], spec.numbering, &opened[worker]));
  }
  spec.notes = NotesOn(parts, opened);
  return std::make_shared<const JoinedDataset>(std::move(spec), std::move(parts),
                                               std::move(opened));
}

absl::StatusOr<std::shared_ptr<const JoinedDataset>> OpenAllParts(const PartSource& source) {
  std::vector<DataPart> parts;
  Parts opened;
  for (int worker = 0; worker < source.context.workers; ++worker) {
    auto part = OpenPart(source, worker);
    if (!part.ok()) return WithWayForOneSite(part.status());
    parts.push_back(std::move(part->description));
    opened.push_back(std::move(part->data));
  }
  return JoinParts(source, std::move(parts), std::move(opened));
}

absl::StatusOr<std::shared_ptr<const JoinedDataset>> OnePartForAll(const PartSource& source,
                                                                   int worker) {
  ASSIGN_OR_RETURN(const OpenedPart part, OpenPart(source, worker));
  const auto workers = static_cast<size_t>(source.context.workers);
  return std::make_shared<const JoinedDataset>(part.data->spec(),
                                               std::vector<DataPart>(workers, part.description),
                                               Parts(workers, part.data));
}

}  // namespace starling

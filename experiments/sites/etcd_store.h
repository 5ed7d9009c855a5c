// A RunStore in etcd. The keys of a run lie below "starling/NAME/":
//
//   head                        rewritten by BeginEra, Commit and End, each one compare-and-swap
//   eras                        the text of eras.jsonl
//   manifest/STEP, record/STEP  of the latest checkpoints
//   passed/STEP/STATE           the marks of the checkpoints that an era has gone back behind
//   end/WORKER, missing/WORKER  notes, which only that worker writes
//
// Only current values are read, so etcd may compact its history at any time.
#ifndef EXPERIMENTS_SITES_ETCD_STORE_H_
#define EXPERIMENTS_SITES_ETCD_STORE_H_

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "core/files/json.h"
#include "experiments/record/checkpoints/checkpoint_marks.h"
#include "experiments/record/run_store.h"
#include "experiments/sites/etcd_client.h"

namespace starling {

class EtcdStore final : public RunStore {
 public:
  // `name` has no "/". Each call waits for a quorum for `patience`.
  EtcdStore(std::unique_ptr<EtcdClient> client, const std::string& name, absl::Duration patience);

  // The version is 0 until the first era has begun. That era also stores the eras and checkpoints
  // that the caller has put into `head`.
  absl::StatusOr<RunHead> Read() override;
  absl::Status BeginEra(const EraRecord& era, RunHead* head) override;
  absl::Status Commit(const SavedStep& saved, int keep, RunHead* head) override;
  absl::Status End(RunStatus status, const std::string& summary, RunHead* head) override;
  absl::Status NoteEnd(int worker, const WorkerEnd& end) override;

  // Replaces RunHead::missing of `worker`.
  absl::Status NoteMissing(int worker, const std::set<uint64_t>& checksums);

  // Returns the checkpoints that BeginEra has dropped. A site that was away may still hold them.
  absl::StatusOr<std::vector<CheckpointMark>> ReadPassedOver();

  EtcdClient* client() { return client_.get(); }

 private:
  // Applies `operations` and writes the head, if that is still the one of `head->version`.
  absl::Status Swap(Json operations, RunStatus status, const std::string& summary, RunHead* head);

  Json Entry(const std::string& key, const std::string& value) const;
  Json Put(const std::string& key, const std::string& value) const;
  Json Delete(const std::string& from, const std::string& before) const;
  void AddPuts(const SavedStep& saved, Json* operations) const;

  const std::unique_ptr<EtcdClient> client_;
  const std::string prefix_;
  const absl::Duration patience_;
};

}  // namespace starling

#endif  // EXPERIMENTS_SITES_ETCD_STORE_H_

// Lets `train --site` and a loop do without a separate `starling store`.
#ifndef EXPERIMENTS_SITES_MEMBER_STARTER_H_
#define EXPERIMENTS_SITES_MEMBER_STARTER_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "core/files/file_lock.h"
#include "core/subprocess.h"
#include "experiments/sites/repeater.h"
#include "experiments/sites/site.h"

namespace starling {

// While it exists, starts `program store --while_needed` whenever the site's member of etcd, or the
// embedded store, does not run. That process may outlive this one, so it has its own session and
// writes to etcd.log or store.log in the site's folder, from where its messages are copied to
// stderr.
class MemberStarter {
 public:
  // Returns null if the site has no member, and the error of CheckEtcdIsInstalled.
  static absl::StatusOr<std::unique_ptr<MemberStarter>> Open(const SiteFolder& site,
                                                             std::vector<std::string> program);

  // Returns null unless this is site 0.
  static std::unique_ptr<MemberStarter> OpenEmbedded(const SiteFolder& site,
                                                     std::vector<std::string> program);

 private:
  MemberStarter(SiteFolder site, std::vector<std::string> program, bool is_etcd,
                std::unique_ptr<FileLock> train_lock);
  void Look();
  absl::Status Start();
  void ShowLog();

  const SiteFolder site_;
  const std::vector<std::string> program_;
  const bool is_etcd_;
  const std::string log_;
  std::unique_ptr<FileLock> train_lock_;
  std::optional<Subprocess> child_;
  int64_t shown_ = 0;  // bytes of the log
  absl::Time started_ = absl::InfinitePast(), next_start_ = absl::InfinitePast();
  absl::Duration pause_;  // before the last start
  std::optional<Repeater> repeater_;
};

}  // namespace starling

#endif  // EXPERIMENTS_SITES_MEMBER_STARTER_H_

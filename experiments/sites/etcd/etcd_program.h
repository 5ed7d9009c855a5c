// The etcd that is installed, and the settings that its version needs.
#ifndef EXPERIMENTS_SITES_ETCD_ETCD_PROGRAM_H_
#define EXPERIMENTS_SITES_ETCD_ETCD_PROGRAM_H_

#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace starling {

using EtcdVersion = std::pair<int, int>;  // major and minor

// Reads what `etcd --version` prints. Returns FAILED_PRECONDITION before 3.4, which has no "/v3".
absl::StatusOr<EtcdVersion> ParseEtcdVersion(absl::string_view text);

// Returns FAILED_PRECONDITION, with advice, if the PATH has no etcd or one that is too old.
absl::StatusOr<EtcdVersion> InstalledEtcd();

// Returns the text of an etcd.yaml, of this release or an earlier one, with the settings that each
// version spells differently. Flags cannot supply them, since etcd ignores flags beside a file.
std::string EtcdConfigFor(EtcdVersion version, absl::string_view config);

}  // namespace starling

#endif  // EXPERIMENTS_SITES_ETCD_ETCD_PROGRAM_H_

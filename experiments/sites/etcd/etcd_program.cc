#include "experiments/sites/etcd/etcd_program.h"

#include <vector>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "core/subprocess.h"

namespace starling {
namespace {

constexpr char kHowToGetEtcd[] =
    "; install version 3.4 or later (conda-forge: etcd; Debian: etcd-server; or a release from "
    "etcd.io)";

}  // namespace

absl::StatusOr<EtcdVersion> ParseEtcdVersion(absl::string_view text) {
  constexpr absl::string_view kLabel = "etcd Version: ";
  const size_t label = text.find(kLabel);
  absl::string_view line = label == text.npos ? text : text.substr(label + kLabel.size());
  line = absl::StripAsciiWhitespace(line.substr(0, line.find('\n')));
  const std::vector<absl::string_view> parts = absl::StrSplit(line, '.');
  EtcdVersion version;
  if (label == text.npos || parts.size() < 2 || !absl::SimpleAtoi(parts[0], &version.first) ||
      !absl::SimpleAtoi(parts[1], &version.second)) {
    return absl::FailedPreconditionError(
        absl::StrCat("`etcd --version` says \"", line, "\", which is no version", kHowToGetEtcd));
  }
  if (version >= EtcdVersion(3, 4)) return version;
  return absl::FailedPreconditionError(
      absl::StrCat("the etcd on the PATH is ", line, ", which is too old", kHowToGetEtcd));
}

absl::StatusOr<EtcdVersion> InstalledEtcd() {
  const auto result = Subprocess::Run({"etcd", "--version"});
  if (result.ok()) return ParseEtcdVersion(result->output + result->errors);
  if (absl::IsUnavailable(result.status())) return result.status();
  return absl::FailedPreconditionError(
      absl::StrCat("the store of these sites is etcd, which is not on the PATH", kHowToGetEtcd));
}

std::string EtcdConfigFor(EtcdVersion version, absl::string_view config) {
  // etcd would compare a peer's source address with the host in its certificate, which fails behind
  // a router and with temporary IPv6 addresses. The authority signs only these sites anyway.
  const bool has_key = version >= EtcdVersion(3, 6);
  std::string text = "# Made from etcd.yaml at each start, for the version that is installed.\n";
  for (const absl::string_view line : absl::StrSplit(config, '\n', absl::SkipEmpty())) {
    absl::StrAppend(&text, line, "\n");
    if (has_key && absl::StartsWith(line, "peer-transport-security:") &&
        !absl::StrContains(config, "skip-client-san-verification")) {
      text += "  skip-client-san-verification: true\n";
    }
  }
  const auto add = [&](absl::string_view key, absl::string_view value) {
    if (!absl::StrContains(config, key)) absl::StrAppend(&text, key, ": ", value, "\n");
  };
  // The file is read into etcd's Go structure, whose fields without a key go by their own names.
  if (!has_key) add("PeerTLSInfo", "{SkipClientSANVerify: true}");
  // 3.5.14 and later of 3.5 read no other spelling, and 3.6 refuses two.
  if (version == EtcdVersion(3, 5)) add("experimental-snapshot-catch-up-entries", "10");
  return text;
}

}  // namespace starling

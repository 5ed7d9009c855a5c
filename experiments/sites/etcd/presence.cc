#include "experiments/sites/etcd/presence.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "core/files/json.h"
#include "core/status.h"

namespace starling {
namespace {

constexpr char kPrefix[] = "present/", kAfterPrefix[] = "present0";

}  // namespace

absl::StatusOr<std::unique_ptr<Presence>> Presence::Announce(const SiteFolder& site) {
  std::unique_ptr<Presence> self(new Presence);
  self->key_ = absl::Base64Escape(absl::StrCat(kPrefix, site.worker));
  ASSIGN_OR_RETURN(self->client_, EtcdClient::Open(site));
  self->repeater_.emplace([self = self.get()] {
    const bool written =
        self->client_->Call("/v3/kv/put", {{"key", self->key_}}, absl::Seconds(5)).ok();
    if (written) self->announced_ = true;
    return absl::Seconds(written ? 30 : 1);
  });
  return self;
}

// NOLINTNEXTLINE(bugprone-exception-escape): JSON checks a type before the access that could throw.
Presence::~Presence() {
  if (!repeater_) return;
  const bool announced = announced_;
  if (!announced) client_->Cancel();
  repeater_.reset();
  // If this fails, the members end after kLongestSilence.
  if (announced) (void)client_->Call("/v3/kv/deleterange", {{"key", key_}}, absl::Seconds(3));
}

absl::StatusOr<PresentSites> ReadPresence(EtcdClient* client) {
  const Json range = {{"key", absl::Base64Escape(kPrefix)},
                      {"range_end", absl::Base64Escape(kAfterPrefix)},
                      {"serializable", true}};
  ASSIGN_OR_RETURN(const Json answer, client->Call("/v3/kv/range", range, absl::ZeroDuration()));
  try {
    PresentSites sites;
    for (const Json& entry : answer.value("kvs", Json::array())) {
      sites[entry.at("key").get<std::string>()] = entry.at("mod_revision").get<std::string>();
    }
    return sites;
  } catch (const Json::exception& error) {
    return absl::DataLossError(absl::StrCat("etcd's list of sites: ", error.what()));
  }
}

void PresenceWatch::See(const PresentSites& sites, absl::Time now) {
  std::map<std::string, Seen> seen;
  for (const auto& [key, value] : sites) {
    const auto old = seen_.find(key);
    seen[key] = old != seen_.end() && old->second.value == value ? old->second : Seen{value, now};
  }
  seen_ = std::move(seen);
}

bool PresenceWatch::AnyPresent(absl::Time now) const {
  return absl::c_any_of(
      seen_, [now](const auto& entry) { return now - entry.second.since < kLongestSilence; });
}

}  // namespace starling

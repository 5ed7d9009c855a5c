#include "experiments/sites/etcd/etcd_client.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "core/status.h"

namespace starling {
namespace {

// gRPC's codes, which the gateway passes on, are Abseil's. All others may pass with time.
bool IsFinal(absl::StatusCode code) {
  return code == absl::StatusCode::kInvalidArgument || code == absl::StatusCode::kNotFound ||
         code == absl::StatusCode::kResourceExhausted ||
         code == absl::StatusCode::kFailedPrecondition || code == absl::StatusCode::kOutOfRange;
}

}  // namespace

absl::StatusOr<std::unique_ptr<EtcdClient>> EtcdClient::Open(const SiteFolder& site,
                                                             Members members) {
  std::unique_ptr<EtcdClient> client(new EtcdClient);
  ASSIGN_OR_RETURN(client->https_, HttpsClient::Open(site));
  for (int i = 0; i < site.store_members; ++i) {
    const int member = (site.worker + i) % site.store_members;
    if (members == (member == site.worker ? Members::kOthers : Members::kOwn)) continue;
    client->members_.push_back(site.StoreAddress(member));
  }
  return client;
}

absl::StatusOr<Json> EtcdClient::Ask(const SiteAddress& member, const std::string& path,
                                     const std::string& request, absl::Duration timeout) const {
  ASSIGN_OR_RETURN(const HttpAnswer answer, https_->Post(member, path, request, timeout));
  try {
    Json json = ParseJson(answer.body);
    if (json.contains("header")) return json;
    const std::string message = json.at("message");
    return IsFinal(static_cast<absl::StatusCode>(json.value("code", 0)))
               ? absl::FailedPreconditionError(absl::StrCat("etcd refuses: ", message))
               : absl::UnavailableError(message);
  } catch (const Json::exception&) {
    return absl::UnavailableError(
        absl::StrCat("its answer (HTTP ", answer.code, ") is cut short or not etcd's"));
  }
}

absl::StatusOr<Json> EtcdClient::Call(const std::string& path, const Json& request,
                                      absl::Duration patience) {
  const std::string text = JsonText(request);
  const absl::Time deadline = absl::Now() + patience;
  // A member sits on a request that it has passed to a leader who died. So the first tries are
  // short, and later ones long enough for a congested link. The next call goes on from there,
  // since one round of short tries may use up the patience.
  for (absl::Duration timeout = std::clamp(learnt_timeout_, absl::Seconds(2), absl::Seconds(8));;) {
    const absl::Time begin = absl::Now();
    std::vector<std::string> problems;
    size_t strangers = 0;
    for (size_t i = 0; i < members_.size(); ++i) {
      const size_t index = (preferred_ + i) % members_.size();
      const SiteAddress& member = members_[index];
      const absl::Time asked = absl::Now();
      absl::StatusOr<Json> answer = Ask(member, path, text, timeout);
      if (absl::IsPermissionDenied(answer.status())) {
        ++strangers;
      } else if (!absl::IsUnavailable(answer.status())) {
        preferred_ = index;
        learnt_timeout_ = std::min(timeout, 2 * (absl::Now() - asked));
        return answer;
      }
      problems.push_back(
          absl::StrCat(member.host, ":", member.port, ": ", answer.status().message()));
    }
    const std::string all = absl::StrJoin(problems, "; ");
    if (2 * strangers > members_.size()) {
      return absl::FailedPreconditionError(
          absl::StrCat("this site's folder is not of the same `starling sites` as etcd's: ", all));
    }
    if (absl::Now() - begin >= timeout) timeout = std::min(2 * timeout, absl::Seconds(16));
    learnt_timeout_ = timeout;
    if (absl::Now() >= deadline) {
      return absl::UnavailableError(absl::StrCat("etcd has no quorum within reach (", all, ")"));
    }
    absl::SleepFor(absl::Milliseconds(200));
  }
}

void EtcdClient::Watch(const Json& request, const std::function<void(const Json&)>& on_events,
                       const std::function<bool()>& gives_up) {
  bool has_ended = false;
  const auto on_line = [&](absl::string_view line) {
    try {
      const Json result = ParseJson(std::string(line)).at("result");
      has_ended = has_ended || result.value("canceled", false);
      if (!has_ended && result.contains("events")) on_events(result.at("events"));
    } catch (const Json::exception&) {
      has_ended = true;  // An error has no "result".
    }
  };
  https_->Stream(members_[preferred_], "/v3/watch", JsonText({{"create_request", request}}),
                 on_line, [&] { return has_ended || gives_up(); });
}

}  // namespace starling

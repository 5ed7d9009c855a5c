#include "comm/processes/rendezvous.h"

#include <string>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "comm/processes/names.h"
#include "core/status.h"

namespace starling {
namespace {

// Debian and Ubuntu map a machine's own name to 127.0.1.1, while other machines know its real
// address by that name.
std::string WhereToListen(const std::string& host, const LaunchEnvironment& launch) {
  const auto address = NumericAddress(host);
  const bool is_meant = host == "localhost" || IsLoopback(host) || launch.local_size == launch.size;
  return address.ok() && IsLoopback(*address) && !is_meant ? "0.0.0.0" : host;
}

// A host that does not exist is left to the listener, which says so.
bool IsOpenToOtherMachines(const std::string& host, const LaunchEnvironment& launch) {
  const auto address = NumericAddress(WhereToListen(host, launch));
  return address.ok() && !IsLoopback(*address);
}

}  // namespace

absl::StatusOr<std::unique_ptr<ControlChannel>> MeetAtMaster(
    const LaunchEnvironment& launch, int workers,
    const std::function<const char*(const char*)>& get, absl::Duration patience,
    absl::Duration silence) {
  if (launch.size != workers) {
    return absl::InvalidArgumentError(
        absl::StrCat("the config has ", workers, " workers, but WORLD_SIZE is ", launch.size,
                     "; start ", workers, " processes, or add --set workers=", launch.size));
  }
  if (launch.size == 1) return ControlChannel::Listen(1);
  const char* host = get("MASTER_ADDR");
  const char* port_text = get("MASTER_PORT");
  if (host == nullptr || port_text == nullptr) {
    return absl::InvalidArgumentError(
        absl::StrCat(launch.launcher, " has started ", launch.size, " processes, but ",
                     host == nullptr ? "MASTER_ADDR" : "MASTER_PORT",
                     " is not set: it says where they find process 0"));
  }
  int port = 0;
  if (!absl::SimpleAtoi(port_text, &port) || port < 1 || port > 65534) {
    return absl::InvalidArgumentError(
        absl::StrCat("MASTER_PORT is \"", port_text, "\"; a port is a number from 1 to 65534"));
  }
  const char* agent = get("TORCHELASTIC_USE_AGENT_STORE");
  if (agent != nullptr && absl::string_view(agent) == "True") ++port;
  const std::string place = absl::StrCat("MASTER_ADDR=", host, ", MASTER_PORT=", port_text);
  // torchrun gives all processes of a run the same id, which is "none" if its user chose none.
  const char* id_text = get("TORCHELASTIC_RUN_ID");
  const std::string id = id_text == nullptr || *id_text == '\0' ? "none" : id_text;
  if (id == "none" && IsOpenToOtherMachines(host, launch)) {
    return absl::InvalidArgumentError(
        absl::StrCat(place, ": whoever reaches this port could join the run; give it a secret, ",
                     "with torchrun --rdzv_id=SECRET or in TORCHELASTIC_RUN_ID"));
  }
  const std::string word = absl::BytesToHexString(absl::string_view(id).substr(0, 100));
  absl::StatusOr<std::unique_ptr<ControlChannel>> channel;
  if (launch.rank == 0) {
    channel =
        ControlChannel::ListenAt(WhereToListen(host, launch), port, word, launch.size, {silence});
  } else {
    auto address = ControlChannel::KnownAddress(host, port, word, launch.size);
    channel = address.ok() ? ControlChannel::Join(*address, launch.rank, patience, {silence})
                           : absl::StatusOr<std::unique_ptr<ControlChannel>>(address.status());
  }
  if (!channel.ok()) return WithContext(channel.status(), place);
  return channel;
}

}  // namespace starling

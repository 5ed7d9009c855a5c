#include "comm/live/write_once_store.h"

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"

namespace starling {

std::string HorizonKey(int64_t slot) {
  return absl::StrCat(kHorizonPrefix, absl::Dec(slot, absl::kZeroPad12));
}

LogHorizon HighestHorizon(const StoreKeys& keys, const std::string& log_prefix) {
  const std::string prefix = log_prefix + kHorizonPrefix;
  LogHorizon horizon;
  int64_t slot = 0;
  absl::string_view listed;
  for (auto key = keys.lower_bound(prefix);
       key != keys.end() && absl::StartsWith(key->first, prefix); ++key) {
    if (!absl::SimpleAtoi(key->first.substr(prefix.size()), &slot)) continue;
    horizon.key = key->first;
    horizon.slot = slot;
    listed = key->second;
  }
  for (const absl::string_view word : absl::StrSplit(listed, ' ')) {
    if (absl::SimpleAtoi(word, &slot)) horizon.earlier.insert(slot);
  }
  return horizon;
}

StoreKeys RecentKeys(const StoreKeys& all, const std::string& log_prefix) {
  const LogHorizon horizon = HighestHorizon(all, log_prefix);
  StoreKeys recent;
  for (const auto& [key, value] : all) {
    absl::string_view name = key;
    int64_t slot = 0;
    if (!absl::ConsumePrefix(&name, log_prefix) || !absl::StrContains(name, '.')) continue;
    if (key == horizon.key || (absl::SimpleAtoi(name.substr(0, name.find('.')), &slot) &&
                               (slot >= horizon.slot || horizon.earlier.count(slot) > 0))) {
      recent.emplace(key, value);
    }
  }
  return recent;
}

}  // namespace starling

#include "comm/live/once_store.h"

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"

namespace starling {

std::string HorizonKey(int64_t page) {
  return absl::StrCat(kHorizonPrefix, absl::Dec(page, absl::kZeroPad12));
}

LedgerHorizon HighestHorizon(const StoreKeys& keys, const std::string& ledger) {
  const std::string prefix = ledger + kHorizonPrefix;
  LedgerHorizon horizon;
  int64_t page = 0;
  absl::string_view listed;
  for (auto key = keys.lower_bound(prefix);
       key != keys.end() && absl::StartsWith(key->first, prefix); ++key) {
    if (!absl::SimpleAtoi(key->first.substr(prefix.size()), &page)) continue;
    horizon.key = key->first;
    horizon.page = page;
    listed = key->second;
  }
  for (const absl::string_view word : absl::StrSplit(listed, ' ')) {
    if (absl::SimpleAtoi(word, &page)) horizon.earlier.insert(page);
  }
  return horizon;
}

StoreKeys RecentKeys(const StoreKeys& all, const std::string& ledger) {
  const LedgerHorizon horizon = HighestHorizon(all, ledger);
  StoreKeys recent;
  for (const auto& [key, value] : all) {
    absl::string_view name = key;
    int64_t page = 0;
    if (!absl::ConsumePrefix(&name, ledger) || !absl::StrContains(name, '.')) continue;
    if (key == horizon.key || (absl::SimpleAtoi(name.substr(0, name.find('.')), &page) &&
                               (page >= horizon.page || horizon.earlier.count(page) > 0))) {
      recent.emplace(key, value);
    }
  }
  return recent;
}

}  // namespace starling

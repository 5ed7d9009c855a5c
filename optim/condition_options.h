// The conditions under which federated and Byzantine-robust methods are compared.
#ifndef OPTIM_CONDITION_OPTIONS_H_
#define OPTIM_CONDITION_OPTIONS_H_

#include <algorithm>
#include <vector>

namespace starling {

// What a Byzantine worker sends in place of a vector v.
enum class Forgery {
  kNone,             // v itself, as under an attack on the labels
  kSignFlip,         // -scale v
  kNoise,            // v + scale N(0, I)
  kALittleIsEnough,  // mean - scale deviation of the honest workers' v, coordinate by coordinate
};

// The block `conditions { ... }` of a config. It is equal on all workers.
struct ConditionOptions {
  int sampled_workers = 0;          // in each communication round; 0 stands for all
  double message_loss = 0;          // the probability with which each message is lost
  std::vector<int> attackers = {};  // sorted ranks
  Forgery forgery = Forgery::kNone;
  double scale = 1;

  bool IsAttacker(int rank) const {
    return std::binary_search(attackers.begin(), attackers.end(), rank);
  }
  bool forges() const { return forgery != Forgery::kNone && !attackers.empty(); }
  bool affects_messages() const { return sampled_workers > 0 || message_loss > 0 || forges(); }
};

}  // namespace starling

#endif  // OPTIM_CONDITION_OPTIONS_H_

// What predictions need to know about an algorithm: what it exchanges, and when.
#ifndef CLUSTER_EXCHANGE_PLAN_H_
#define CLUSTER_EXCHANGE_PLAN_H_

#include <vector>

namespace starling {

// Says what is exchanged for a bucket and when. It is made from the algorithm's AlgorithmFacts.
struct ExchangePlan {
  enum class Launch {
    kNever,
    kStepBegin,
    kBucketReady,  // as soon as the backward pass has completed the bucket
    kStepEnd       // after the backward pass, beside which nothing is sent
  };
  enum class Needed { kNever, kBucketReady, kStepEnd };

  Launch launch = Launch::kNever;
  Needed needed = Needed::kNever;  // the point of a step at which workers wait for the result
  int needed_steps_later = 0;      // 0 if they wait in the same step

  // Only the last of each so many steps exchanges. Where the number varies, this is its mean.
  double exchange_every = 1;

  bool overlap = true;  // if false, workers wait for each exchange right after its launch

  // If `everyone`, the exchange is a sum over all workers, without a topology. If it is a sum of
  // gradients, it comes before the update. In all other cases a bucket is updated before it is
  // exchanged.
  bool everyone = false;
  bool gradients = false;

  // If set, members of a group send to each other instead of forming one sum. With `everyone` that
  // group is the whole world.
  bool groups_as_edges = false;
  double bytes_factor = 1;  // bytes exchanged per byte of the buckets

  // If that is only a mean: the same for each bucket, in each of the exchanges that take turns. A
  // bucket with 0 is not exchanged.
  std::vector<std::vector<double>> turns = {};

  // The share of all backward passes of a step in which buckets become complete: that of the last
  // micro-batch, or none if they wait for their norm.
  double completing_share = 1;

  // Whether a sum of gradients updates its bucket while later ones travel, and not after all.
  bool updates_by_bucket = false;

  // Of how many rounds of the topology an exchange consists. The first may last until its result is
  // needed. Workers then wait for each of the others, one after the other.
  int rounds = 1;
};

// Return common plans from the literature: data-parallel training that sums gradients by buckets,
// gossip that overlaps with computing (AWC), and a local update followed by gossip (ATC).
ExchangePlan AllReducePlan();
ExchangePlan OverlappedGossipPlan();
ExchangePlan GossipAfterUpdatePlan();

}  // namespace starling

#endif  // CLUSTER_EXCHANGE_PLAN_H_

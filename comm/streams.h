// The message streams (MessageKey::stream) that Starling reserves for itself. Algorithms and their
// mixers number theirs from 0 to kLastAlgorithmStream.
#ifndef COMM_STREAMS_H_
#define COMM_STREAMS_H_

#include <cstdint>

namespace starling {

inline constexpr uint16_t kLastAlgorithmStream = 12;

// Between pipeline stages. The three that carry tensors in every step lie below 16, because backend
// "mpi" packs only those streams into a tag and sends all others behind a header.
inline constexpr uint16_t kActivationsStream = 13;
inline constexpr uint16_t kGradientsStream = 14;
inline constexpr uint16_t kSharedTensorStream = 15;  // gradients of tied weights
inline constexpr uint16_t kEvaluatedStream = 16;     // activations of an evaluation

inline constexpr uint16_t kStatisticsStream = 0x8000;      // buffers that a round averages
inline constexpr uint16_t kAttackStream = 0xfff0;          // what colluding attackers learn
inline constexpr uint16_t kTargetCountStream = 0xfff1;     // targets of all workers in a step
inline constexpr uint16_t kProgressStream = 0xfff2;        // a site has completed a step
inline constexpr uint16_t kReportStream = 0xfff3;          // step reports for the coordinator
inline constexpr uint16_t kAllOrNothingStream = 0xfff4;    // sums and gathers between sites
inline constexpr uint16_t kCommitStream = 0xfff5;          // who has begun them, and holds them
inline constexpr uint16_t kGroupArrivalStream = 0xfff6;    // who has begun a sum of gossip
inline constexpr uint16_t kNcclIdStream = 0xfff7;          // ids of NCCL communicators
inline constexpr uint16_t kSameStageStream = 0xfff8;       // collectives within one stage
inline constexpr uint16_t kGradientNormStream = 0xfff9;    // clipping across stages
inline constexpr uint16_t kRemoteFeaturesStream = 0xfffa;  // features of a partitioned graph
inline constexpr uint16_t kRunStartStream = 0xfffb;        // rank 0 says where the run starts
inline constexpr uint16_t kLossScaleStream = 0xfffc;       // F16 overflow flags
inline constexpr uint16_t kReturnStream = 0xfffd;          // wakes a worker that is away
inline constexpr uint16_t kHandOverStream = 0xfffe;        // state for a returning worker
inline constexpr uint16_t kCollectivesStream = 0xffff;     // collectives of all workers

}  // namespace starling

#endif  // COMM_STREAMS_H_

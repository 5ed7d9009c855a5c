// Reads tables of all-reduces or pipeline steps that somebody timed on links whose rate and delay
// are known. Each machine has one worker, and all links are alike.
#ifndef CLUSTER_LINK_MEASUREMENTS_H_
#define CLUSTER_LINK_MEASUREMENTS_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace starling {

struct LinkMeasurement {
  std::string group;    // rows of the same machines and software have the same name
  double gbps = 0;      // nominal rate of a machine's card
  double delay_ms = 0;  // one way
  double ms = 0;

  // One all-reduce of `mb`, if there are no stages.
  int machines = 0;
  double mb = 0;

  // A step of a pipeline, which flushes and then sums the gradients of each stage.
  int stages = 0, replicas = 0, layers_per_stage = 0, micro_batches = 0;
  bool gpipe = true;

  std::map<std::string, std::string> cells;  // the whole row, by column
};

// Returns whether the header of this CSV text has a column gbps, and none for a method.
bool HasKnownLinks(absl::string_view text);

// Reads a CSV file (core/files/table.h) with the columns gbps, delay_ms, ms and
//
//   machines, and mb or mib                               for all-reduces
//   stages, replicas, layers_per_stage, micro_batches     for pipelines, whose column schedule may
//                                                         say one_f_one_b in place of gpipe
//
// The columns cluster, series and library name the group. INVALID_ARGUMENT gives `file`, the line
// and what is wrong.
absl::StatusOr<std::vector<LinkMeasurement>> ParseLinkMeasurements(absl::string_view text,
                                                                   absl::string_view file);

}  // namespace starling

#endif  // CLUSTER_LINK_MEASUREMENTS_H_

// Where one process of a run keeps its files if it cannot see the lead's run directory.
#ifndef EXPERIMENTS_LAUNCH_DISKS_DISK_PLACE_H_
#define EXPERIMENTS_LAUNCH_DISKS_DISK_PLACE_H_

#include <string>

namespace starling {

// The paths are absolute, and come from this process's own command line.
struct DiskPlace {
  std::string directory;
  std::string source;      // the run that it would resume from; empty if it was told of none
  bool are_sites = false;  // each process has a disk of its own, so nobody needs to look
  int least_kept = 1;      // checkpoints, whatever checkpoint.keep says
};

}  // namespace starling

#endif  // EXPERIMENTS_LAUNCH_DISKS_DISK_PLACE_H_

// The format version of runs, checkpoints and sweeps. docs/stored_work.md lists the formats.
#ifndef EXPERIMENTS_PLAN_MIGRATION_FORMAT_VERSION_H_
#define EXPERIMENTS_PLAN_MIGRATION_FORMAT_VERSION_H_

namespace starling {

// The format that this program writes. It covers the layout of the files, the meaning of a config
// and the results: raise it when one of them changes, and enter the change in field_changes.cc,
// removed_fields.cc or corrections.cc. Formats 1 (release 4f9cbba) and 2 (09275f9) recorded no
// version, and are told apart by what they hold.
inline constexpr int kFormatVersion = 7;

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_MIGRATION_FORMAT_VERSION_H_

#include "experiments/record/era_log.h"

#include <string>
#include <vector>

#include "core/files/file_io.h"
#include "core/files/test_files.h"
#include "core/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

absl::StatusOr<EraRecord> LogEra(const std::string& run, int lead, int64_t step,
                                 const std::vector<int>& members, int workers) {
  ASSIGN_OR_RETURN(std::vector<EraRecord> eras, ReadEras(run));
  const EraRecord era = NextEra(eras, ReadEnds(run), lead, step, members, workers);
  eras.push_back(era);
  RETURN_IF_ERROR(WriteEras(run, eras));
  for (int worker = 0; worker < workers; ++worker) ForgetEnd(run, worker);
  return era;
}

TEST(EraLog, NamesWhoWasKilledAndWhoIsSilent) {
  const std::string run = NewDirectory();
  EXPECT_THAT(*ReadEras(run), IsEmpty());
  EXPECT_EQ(EraText(*LogEra(run, 0, 0, {0, 1, 2, 3}, 4), 4), "");

  // Worker 1 is killed and back in time. The machine of worker 3 vanishes.
  ASSERT_TRUE(NoteEnd(run, 1, {true, "killed by signal 9", 0}).ok());
  ASSERT_TRUE(NoteEnd(run, 0, {false, "worker 3 does not answer any more", 47}).ok());
  ASSERT_TRUE(NoteEnd(run, 2, {false, "worker 0 has left", 46}).ok());
  EXPECT_EQ(EraText(*LogEra(run, 0, 40, {0, 1, 2}, 4), 4),
            "worker 1 was lost after step 47 (killed by signal 9)\n"
            "worker 3 was lost after step 47 (worker 3 does not answer any more)\n"
            "workers 0, 1, 2 continue from step 40\n");

  // It returns, and tells what it had noticed when it was cut off. Nobody is lost.
  ASSERT_TRUE(NoteEnd(run, 3, {false, "worker 0 does not answer any more", 48}).ok());
  EXPECT_EQ(EraText(*LogEra(run, 0, 60, {0, 1, 2, 3}, 4), 4),
            "all workers continue from step 60\n");
  const std::vector<EraRecord> eras = *ReadEras(run);
  ASSERT_EQ(eras.size(), 3);
  EXPECT_THAT(eras[1].workers, ElementsAre(0, 1, 2));
  EXPECT_EQ(eras[1].step, 40);
  EXPECT_EQ(eras[1].lost[0].reason, "killed by signal 9");
  EXPECT_THAT(LostWorkers(eras), ElementsAre(1, 3));
}

TEST(EraLog, SaysWhyWorkersMeetAgainAlthoughNobodyIsMissing) {
  const std::string run = NewDirectory();
  ASSERT_TRUE(LogEra(run, 0, 0, {0, 1, 2, 3}, 4).ok());
  ASSERT_TRUE(NoteEnd(run, 0, {false, "worker 1 cannot reach worker 3", 47}).ok());
  EXPECT_EQ(EraText(*LogEra(run, 0, 40, {0, 1, 2, 3}, 4), 4),
            "the workers must reconnect: worker 1 cannot reach worker 3\n"
            "all workers continue from step 40\n");
}

TEST(EraLog, BeginsAgainWithoutACheckpoint) {
  const std::string run = NewDirectory();
  ASSERT_TRUE(LogEra(run, 0, 0, {0, 1}, 4).ok());
  ASSERT_TRUE(NoteEnd(run, 1, {true, "killed by signal 11", 0}).ok());
  EXPECT_EQ(EraText(*LogEra(run, 0, 0, {0, 1}, 4), 2),
            "worker 1 was lost (killed by signal 11)\n"
            "all workers begin again, because there is no checkpoint yet\n");
}

TEST(EraLog, DoesWithoutAReasonThatWasNotWrittenInWhole) {
  const std::string run = NewDirectory();
  ASSERT_TRUE(LogEra(run, 0, 0, {0, 1, 2}, 4).ok());
  ASSERT_TRUE(NoteEnd(run, 0, {}).ok());
  ASSERT_TRUE(WriteFileAtomically(WorkersDirectory(run) + "/0.end", "{\"kil").ok());
  const auto era = LogEra(run, 0, 40, {0, 1}, 4);
  ASSERT_TRUE(era.ok());
  EXPECT_EQ(era->lost[0].reason, "it does not answer");
}

}  // namespace
}  // namespace starling

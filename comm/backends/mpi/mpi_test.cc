// Run by itself it is a world of one; launch_test.py runs it in larger ones.
#include <cstdlib>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "comm/backend.h"
#include "comm/testing/backend_conformance.h"
#include "core/create_from_text.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

// Open MPI names its files after process ids, which are equal in different sandboxes.
const bool has_own_files = [] {
  for (const char* name : {"OMPI_MCA_orte_tmpdir_base", "OMPI_MCA_btl_vader_backing_directory"}) {
    setenv(name, testing::TempDir().c_str(), /*overwrite=*/0);
  }
  return true;
}();

int WorldSize() {
  const char* size = std::getenv("OMPI_COMM_WORLD_SIZE");
  return size == nullptr ? 1 : std::atoi(size);
}

INSTANTIATE_TEST_SUITE_P(Mpi, BackendConformance,
                         testing::ValuesIn(BackendWorlds("mpi", {WorldSize()})), BackendWorldName);

// MPI cannot take back a large message that it has begun to send, so the run must end for all. MPI
// is then not finalized, which mpirun takes for an error. So launch_test.py runs this test by
// itself.
TEST(MpiTest, DISABLED_AMessageThatNobodyTakesEndsTheRun) {
  Backend::Context world;
  world.workers = WorldSize();
  auto backend = CreateFromText<Backend>("mpi", "", world);
  ASSERT_TRUE(backend.ok()) << backend.status();
  const absl::Status result = (*backend)->Run([](Communicator* comm) {
    if (comm->rank() > 0) return absl::OkStatus();
    const Arena memory(4 << 20, DType::kF32);
    ExchangeOptions options;
    options.deadline = absl::Milliseconds(50);
    const Send send{1, {1, 0, 0, 0}, memory.buffer()};
    EXPECT_TRUE(absl::IsDeadlineExceeded(ExchangeNow(comm, {send}, {}, options)));
    return absl::OkStatus();
  });
  EXPECT_TRUE(absl::IsUnavailable(result)) << result;
  EXPECT_THAT(std::string(result.message()), testing::HasSubstr("worker 0 waited 50ms for "));
}

}  // namespace
}  // namespace starling

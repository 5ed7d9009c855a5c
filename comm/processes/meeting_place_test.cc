#include "comm/processes/meeting_place.h"

#include <sys/stat.h>

#include <filesystem>
#include <thread>
#include <vector>

#include "core/files/file_io.h"
#include "core/files/test_files.h"
#include "core/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

TEST(MeetingPlace, AllWorkersReadTheSameSecretThatNobodyElseCan) {
  for (int round = 0; round < 20; ++round) {
    const std::string directory = NewDirectory() + "/workers";
    std::vector<std::string> secrets(8);
    std::vector<std::thread> threads;
    for (int worker = 0; worker < 8; ++worker) {
      threads.emplace_back([&, worker] {
        auto secret = ReadOrMakeSecret(directory, worker);
        CHECK_OK(secret);
        secrets[worker] = *secret;
      });
    }
    for (std::thread& thread : threads) thread.join();
    EXPECT_EQ(secrets, std::vector<std::string>(8, secrets[0]));
    EXPECT_EQ(secrets[0].size(), 40);
    struct stat facts;
    ASSERT_EQ(stat((directory + "/secret").c_str(), &facts), 0);
    EXPECT_EQ(facts.st_mode & 0777, 0600);
    // Nothing else stays behind.
    const std::filesystem::directory_iterator files(directory);
    EXPECT_EQ(std::distance(begin(files), end(files)), 1);
  }
}

TEST(MeetingPlace, SaysWhatIsWrongWithASecret) {
  const std::string directory = NewDirectory();
  CHECK_OK(WriteFileAtomically(directory + "/secret", "short"));
  EXPECT_EQ(
      ReadOrMakeSecret(directory, 0).status(),
      absl::DataLossError(directory + "/secret holds 5 characters where 40 are right; remove it"));
  EXPECT_EQ(ReadOrMakeSecret("/dev/null/workers", 0).status().code(), absl::StatusCode::kNotFound);
}

}  // namespace
}  // namespace starling

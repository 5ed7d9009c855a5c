#include "comm/live/directory_store.h"

#include <filesystem>
#include <string>

#include "comm/live/store_testing.h"
#include "core/files/file_io.h"
#include "core/files/test_files.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

TEST(DirectoryStore, TheFirstWriteWinsAndALateClientGetsAllAtOnce) {
  const std::string path = NewDirectory() + "/new";
  WatchedStore a(OpenDirectoryStore(path).value());
  WatchedStore b(OpenDirectoryStore(path).value());
  ExpectThatTheFirstWriteWins(&a, &b);
  EXPECT_EQ(WatchedStore(OpenDirectoryStore(path).value()).AwaitFirst(), a.keys());
}

TEST(DirectoryStore, AJoinerReadsOnlyRecentSlots) {
  const std::string path = NewDirectory();
  const auto open = [&] { return OpenDirectoryStore(path).value(); };
  ExpectThatAJoinerReadsOnlyRecentSlots(open);
  std::filesystem::create_symlink("nowhere", path + "/2.unreadable");
  EXPECT_EQ(WatchedStore(open(), "").Await("19.entry"), "first");
}

TEST(DirectoryStore, WritesWaitWhileTheDirectoryIsAway) {
  const std::string path = NewDirectory();
  WatchedStore writer(OpenDirectoryStore(path).value());
  writer.AwaitFirst();
  std::filesystem::rename(path, path + ".away");
  EXPECT_TRUE(absl::IsUnavailable(writer.AwaitError(path)));
  std::filesystem::rename(path + ".away", path);
  writer.AwaitRecovery();  // although no key is new

  std::filesystem::rename(path, path + ".away");
  writer.Put("key", "value");
  EXPECT_TRUE(absl::IsUnavailable(writer.AwaitError(path)));
  std::filesystem::rename(path + ".away", path);
  EXPECT_EQ(writer.Await("key"), "value");
}

TEST(DirectoryStore, APathBelowAFileIsNamed) {
  const std::string file = NewDirectory() + "/file";
  ASSERT_TRUE(WriteFileAtomically(file, "").ok());
  EXPECT_THAT(OpenDirectoryStore(file + "/store").status().ToString(),
              ::testing::HasSubstr("cannot make " + file));
}

}  // namespace
}  // namespace starling

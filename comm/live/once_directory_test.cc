#include "comm/live/once_directory.h"

#include <filesystem>
#include <string>

#include "comm/live/store_testing.h"
#include "core/files/file_io.h"
#include "core/files/test_files.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

TEST(OnceDirectory, TheFirstWriteStandsAndALateClientGetsAllAtOnce) {
  const std::string path = NewDirectory() + "/new";
  HeardStore a(OpenOnceDirectory(path).value()), b(OpenOnceDirectory(path).value());
  ExpectThatTheFirstWriteStands(&a, &b);
  EXPECT_EQ(HeardStore(OpenOnceDirectory(path).value()).AwaitFirst(), a.keys());
}

TEST(OnceDirectory, AJoinerReadsOnlyRecentPages) {
  const std::string path = NewDirectory();
  const auto open = [&] { return OpenOnceDirectory(path).value(); };
  ExpectThatAJoinerReadsOnlyRecentPages(open);
  std::filesystem::create_symlink("nowhere", path + "/2.unreadable");
  EXPECT_EQ(HeardStore(open(), "").Await("19.entry"), "first");
}

TEST(OnceDirectory, WritesWaitWhileTheDirectoryIsAway) {
  const std::string path = NewDirectory();
  HeardStore writer(OpenOnceDirectory(path).value());
  writer.AwaitFirst();
  std::filesystem::rename(path, path + ".away");
  EXPECT_TRUE(absl::IsUnavailable(writer.AwaitTrouble(path)));
  std::filesystem::rename(path + ".away", path);
  writer.AwaitEndOfTrouble();  // although no key is new

  std::filesystem::rename(path, path + ".away");
  writer.Put("key", "value");
  EXPECT_TRUE(absl::IsUnavailable(writer.AwaitTrouble(path)));
  std::filesystem::rename(path + ".away", path);
  EXPECT_EQ(writer.Await("key"), "value");
}

TEST(OnceDirectory, APathBelowAFileIsNamed) {
  const std::string file = NewDirectory() + "/file";
  ASSERT_TRUE(WriteFileAtomically(file, "").ok());
  EXPECT_THAT(OpenOnceDirectory(file + "/store").status().ToString(),
              ::testing::HasSubstr("cannot make " + file));
}

}  // namespace
}  // namespace starling

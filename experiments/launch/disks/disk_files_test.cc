#include "experiments/launch/disks/disk_files.h"

#include <filesystem>
#include <string>

#include "core/files/file_io.h"
#include "core/files/test_files.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

TEST(DiskFiles, NoNameFromTheNetworkReachesOtherFiles) {
  const std::string run = NewDirectory();
  const DiskFiles files(run);
  for (const char* name :
       {"", "STATUS", "config.textproto", "../metrics.csv", "/metrics.csv", "worker_0.safetensors",
        "average/../../x.safetensors", "../frozen/../../x.safetensors", "../x.safetensors",
        "events.out.tfevents./../x.starling"}) {
    FilePiece piece;
    *piece.mutable_file() = DiskFileOf(name);
    EXPECT_TRUE(absl::IsInvalidArgument(files.Write(piece))) << name;
    EXPECT_TRUE(absl::IsInvalidArgument(files.Read(piece.file(), 0).status())) << name;
  }
  EXPECT_TRUE(std::filesystem::is_empty(run));
}

TEST(DiskFiles, CopiesFromTheFirstBlockThatDiffers) {
  const std::string from = NewDirectory(), to = NewDirectory();
  const std::string common(kBlockBytes + 5, 'a'), whole = common + std::string(kPieceBytes, 'b');
  ASSERT_TRUE(WriteFileAtomically(from + "/metrics.csv", whole).ok());
  const auto update = [&] { return *DiskFiles(from).UpdateOf({DiskFiles(to).DescribeLogs()}); };
  EXPECT_EQ(update().pieces(0).offset(), 0);
  ASSERT_TRUE(WriteFileAtomically(to + "/metrics.csv", common).ok());
  EXPECT_EQ(update().pieces(0).offset(), kBlockBytes + 5);
  ASSERT_TRUE(
      WriteFileAtomically(to + "/metrics.csv", common + std::string(2 * kPieceBytes, 'c')).ok());
  ASSERT_TRUE(WriteFileAtomically(to + "/metrics.jsonl", "of another history").ok());
  const LogUpdate last = update();
  ASSERT_EQ(last.pieces_size(), 2);
  EXPECT_EQ(last.pieces(0).offset(), kBlockBytes);
  ASSERT_EQ(DiskFiles(to).Apply(last), absl::OkStatus());
  EXPECT_TRUE(*ReadFile(to + "/metrics.csv") == whole);
  EXPECT_FALSE(std::filesystem::exists(to + "/metrics.jsonl"));

  ASSERT_TRUE(WriteFileAtomically(from + "/metrics.csv", whole + "new").ok());
  EXPECT_EQ(DiskFiles(from).UpdateOf({last.result()})->pieces(0).data(), "new");
}

TEST(DiskMark, ShowsWhoSharesADirectoryAndLeavesNothing) {
  const std::string disk = NewDirectory(), run = disk + "/runs/mine";
  {
    const DiskMark three(run, "word", 3), twelve(run, "word", 12), stale(run, "other", 0);
    EXPECT_EQ(DiskMark::Lowest(run, "word"), 3);
    EXPECT_EQ(DiskMark::Lowest(disk + "/runs/other", "word"), -1);
  }
  EXPECT_TRUE(std::filesystem::is_empty(disk));
}

}  // namespace
}  // namespace starling

#include "data/formats/gzip_reader.h"

#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "core/files/file_io.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

std::vector<std::string> PiecesOf(const std::string& text) {
  const std::string path = testing::TempDir() + "/lines.txt";
  EXPECT_TRUE(WriteFileAtomically(path, text, Until::kVisible).ok());
  std::vector<std::string> pieces;
  const absl::Status status = ReadUnpackedLines(path, [&](absl::string_view lines) {
    pieces.emplace_back(lines);
    return absl::OkStatus();
  });
  EXPECT_TRUE(status.ok()) << status;
  return pieces;
}

TEST(GzipReaderTest, PiecesAreWholeLinesWithAnyLineEnd) {
  for (const std::string end : {"\n", "\r\n", "\r"}) {
    // The shifts put each byte of a line at the edge of a chunk.
    for (int shift = 0; shift < 4; ++shift) {
      std::string text(shift, 'x');
      while (text.size() < 200'000) text += "ab" + end;
      const std::vector<std::string> pieces = PiecesOf(text);
      EXPECT_GT(pieces.size(), 2);
      EXPECT_EQ(absl::StrJoin(pieces, ""), text);
      for (const std::string& piece : pieces) EXPECT_TRUE(absl::EndsWith(piece, end));
    }
  }
}

TEST(GzipReaderTest, ALineMayBeLongerThanAChunk) {
  const std::string line = std::string(300'000, 'x') + "\n";
  EXPECT_EQ(absl::StrJoin(PiecesOf(line + line + "no end"), "|"), line + "|" + line + "no end");
}

}  // namespace
}  // namespace starling

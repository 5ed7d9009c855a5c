#include "core/files/mapped_file.h"

#include <sys/sysinfo.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <string>

#include "absl/status/status.h"
#include "core/files/test_files.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using testing::EndsWith;

TEST(MappedFileTest, HoldsTheBytes) {
  const std::string path = NewDirectory() + "/file";
  std::ofstream(path) << std::string("a\0b", 3);
  const auto file = MappedFile::Open(path);
  ASSERT_TRUE(file.ok()) << file.status();
  EXPECT_EQ((*file)->bytes(), absl::string_view("a\0b", 3));
}

TEST(MappedFileTest, WritingChangesNoFile) {
  const std::string path = NewDirectory() + "/file";
  std::ofstream(path) << "abc";
  const auto first = MappedFile::Open(path), second = MappedFile::Open(path);
  ASSERT_TRUE(first.ok() && second.ok());
  const_cast<char*>((*first)->bytes().data())[1] = 'x';
  EXPECT_EQ((*first)->bytes(), "axc");
  EXPECT_EQ((*second)->bytes(), "abc");
}

TEST(MappedFileTest, ReleasedPagesAreReadAgain) {
  const std::string path = NewDirectory() + "/file";
  std::ofstream(path) << std::string(1 << 20, 'a');
  const auto file = MappedFile::Open(path).value();
  const absl::string_view bytes = file->bytes();
  std::fill_n(const_cast<char*>(bytes.data()), bytes.size(), 'x');
  file->Release(bytes.substr(1, 1 << 19));
  EXPECT_EQ(bytes.find('x'), 1 << 19);
}

TEST(MappedFileTest, MayBeLargerThanMemory) {
  struct sysinfo memory {};
  ASSERT_EQ(sysinfo(&memory), 0);
  const size_t size = (memory.totalram + memory.totalswap) * memory.mem_unit + (1 << 30);
  const std::string path = NewDirectory() + "/file";
  std::ofstream(path) << "abc";
  std::filesystem::resize_file(path, size);  // The rest is a hole, which takes no disk.
  const auto file = MappedFile::Open(path);
  std::filesystem::remove(path);
  ASSERT_TRUE(file.ok()) << file.status();
  EXPECT_EQ((*file)->bytes().size(), size);
  EXPECT_EQ((*file)->bytes().substr(0, 3), "abc");
  EXPECT_EQ((*file)->bytes().back(), '\0');
}

TEST(MappedFileTest, AnEmptyFileHasNoBytes) {
  const std::string path = NewDirectory() + "/file";
  std::ofstream{path};
  const auto file = MappedFile::Open(path);
  ASSERT_TRUE(file.ok()) << file.status();
  EXPECT_TRUE((*file)->bytes().empty());
}

TEST(MappedFileTest, NamesWhatCannotBeRead) {
  const std::string directory = NewDirectory();
  const auto missing = MappedFile::Open(directory + "/none").status();
  EXPECT_EQ(missing.code(), absl::StatusCode::kNotFound);
  EXPECT_THAT(std::string(missing.message()), EndsWith("/none: No such file or directory"));
  EXPECT_THAT(std::string(MappedFile::Open(directory).status().message()),
              EndsWith(": Is a directory"));
}

}  // namespace
}  // namespace starling

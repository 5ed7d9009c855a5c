#include "experiments/record/kept_python.h"

#include <filesystem>
#include <string>

#include "absl/strings/str_cat.h"
#include "core/config/text.h"
#include "core/files/file_io.h"
#include "core/files/test_files.h"
#include "core/status.h"
#include "experiments/plan/identity/file_fingerprint.h"
#include "experiments/record/run_directory.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

constexpr char kPlace[] = "topology.config.path";  // any field that names a file will do

class KeptPythonTest : public testing::Test {
 protected:
  void SetUp() override {
    std::filesystem::create_directory(user_ + "/layers");
    Write("/net.py", "import layers.norm\n");
    Write("/layers/norm.py", "a = 1\n");
    auto run = RunDirectory::Create(NewDirectory());
    CHECK_OK(run);
    run_ = *std::move(run);
    CHECK_OK(KeepPython(Config(), *run_));
    fingerprints_ = {{kPlace, FileFingerprint(user_ + "/net.py")}};
  }

  void Write(const std::string& name, const std::string& text) {
    CHECK_OK(WriteFileAtomically(user_ + name, text));
  }

  // Returns a config that names net.py.
  Experiment Config() const {
    Experiment config;
    CHECK_OK(ParseText(
        absl::StrCat("topology { name: 'from_file' config { path: '", user_, "/net.py' } }"),
        "test", &config));
    return config;
  }

  // Returns the file that a replay of the run uses.
  std::string Used() const {
    Experiment config = Config();
    const bool kept = UseKeptPython(run_->path(), fingerprints_, &config);
    const std::string text = PrintText(config);
    const bool names_copy = text.find(run_->File("python/net.py")) != std::string::npos;
    EXPECT_EQ(kept, names_copy);
    return names_copy ? "kept" : "the user's";
  }

  const std::string user_ = NewDirectory();
  std::unique_ptr<RunDirectory> run_;
  Fingerprints fingerprints_;
};

TEST_F(KeptPythonTest, ReplacesFilesThatHaveChanged) {
  EXPECT_EQ(ReadFile(run_->File("python/layers/norm.py")).value(), "a = 1\n");
  EXPECT_EQ(Used(), "the user's");
  Write("/layers/norm.py", "a = 2\n");
  EXPECT_EQ(Used(), "kept");
  Write("/layers/norm.py", "a = 1\n");
  EXPECT_EQ(Used(), "the user's");
  std::filesystem::remove(user_ + "/net.py");
  EXPECT_EQ(Used(), "kept");
}

TEST_F(KeptPythonTest, HoldsTheLatestPartOfARun) {
  EXPECT_FALSE(ChangesKeptPython(Config(), *run_));
  Write("/net.py", "b = 1\n");
  EXPECT_TRUE(ChangesKeptPython(Config(), *run_));
  CHECK_OK(KeepPython(Config(), *run_));
  EXPECT_EQ(ReadFile(run_->File("python/net.py")).value(), "b = 1\n");
  EXPECT_FALSE(std::filesystem::exists(run_->File("python/layers")));
}

}  // namespace
}  // namespace starling

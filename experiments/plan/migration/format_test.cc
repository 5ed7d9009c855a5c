#include "experiments/plan/migration/format.h"

#include <filesystem>
#include <optional>
#include <string>

#include "core/files/file_io.h"
#include "core/files/json.h"
#include "core/files/test_files.h"
#include "core/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

void Store(const std::string& file, const std::string& text) {
  std::filesystem::create_directories(std::filesystem::path(file).parent_path());
  CHECK_OK(WriteFileAtomically(file, text, Until::kVisible));
}

TEST(FormatTest, ManifestsWithoutAVersionAreToldByTheirKeys) {
  EXPECT_EQ(FormatOfManifest(ParseJson(R"({"step": 1})"), "m").value(), 1);
  EXPECT_EQ(FormatOfManifest(ParseJson(R"({"changes": []})"), "m").value(), 2);
  EXPECT_EQ(FormatOfManifest(ParseJson(R"({"format_version": 3})"), "m").value(), 3);
}

TEST(FormatTest, RefusesNewerAndDamagedVersions) {
  EXPECT_EQ(FormatOfManifest(ParseJson(R"({"format_version": 99})"), "m").status(),
            absl::FailedPreconditionError(
                absl::StrCat("m has format version 99 and this Starling reads up to ",
                             kFormatVersion, ", so it needs a newer Starling")));
  for (const std::string version : {"0", "-1", "2.5", "null", "\"two\""}) {
    const Json manifest = ParseJson("{\"format_version\": " + version + "}");
    EXPECT_TRUE(absl::IsDataLoss(FormatOfManifest(manifest, "m").status())) << version;
  }
}

TEST(FormatTest, TextsAreToldByTheirCommentOrByTheirDefaults) {
  EXPECT_EQ(FormatOfText(WithFormat("workers: 2", 1), "f").value(), 1);
  EXPECT_EQ(FormatOfText("\xEF\xBB\xBF#format_version:2 \r\nworkers: 2", "f").value(), 2);
  const std::string common = "workers_per_node: 1 checkpoint { keep: 2 } ";
  EXPECT_EQ(FormatOfText(common + R"(mixing { timeout_seconds: 60 } compression { per: TENSOR }
                                     train { validation_bleu: false deterministic: true })",
                         "f")
                .value(),
            1);
  EXPECT_EQ(FormatOfText(common + R"(mixing { timeout_seconds: 60 allow_divergence: false }
                            train { validation_bleu: false deterministic: true tf32: false })",
                         "f")
                .value(),
            2);
  for (const char* by_hand : {"", "compression { per: TENSOR }", "train { tf32: true }", "{"}) {
    EXPECT_EQ(FormatOfText(by_hand, "f").value(), kFormatVersion) << by_hand;
  }
}

TEST(FormatTest, ARunWithArmsIsAsOldAsItsOldestArm) {
  const std::string run = NewDirectory();
  Store(run + "/manifest.json", R"({"format_version": 99, "of": "another program"})");
  EXPECT_EQ(FirstFormatOfRun(run).value(), std::nullopt);
  Store(run + "/STATUS", "done\n");
  Store(run + "/a/manifest.json",
        R"({"starling": {}, "format_version": 3, "first_format_version": 2})");
  EXPECT_EQ(FirstFormatOfRun(run).value(), 2);
  Store(run + "/b/manifest.json", R"({"starling": {}})");
  EXPECT_EQ(FirstFormatOfRun(run).value(), 1);
  EXPECT_EQ(FormatOfText("arm { name: 'a' }", run + "/config.textproto").value(), 1);
}

}  // namespace
}  // namespace starling

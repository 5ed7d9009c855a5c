#include "experiments/driver.h"

#include <cstdio>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_join.h"
#include "core/version.h"
#include "experiments/commands/commands.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

// The test replaces the verb `train` by one that only prints how it was called.
struct FakeOptions {
  int steps = 3;
  void AddTo(Flags* flags) { flags->Add("steps", &steps, "how many"); }
};

absl::StatusOr<int> FakeTrain(const FakeOptions& options, const Call& call) {
  if (options.steps == 0) return absl::UnavailableError("no steps");
  std::printf("%d steps of %s, %s", options.steps, absl::StrJoin(call.words, " ").c_str(),
              call.built_in.text.c_str());
  return 7;
}

const bool registered =
    RegisterVerb({"train", "train [WORD]", "trains in a test", "one word will do", 1}, FakeTrain);

struct Answer {
  int code;
  std::string out, err;
};

Answer AnswerTo(std::vector<std::string> args, const BuiltInConfig& built_in = {}) {
  std::vector<char*> argv = {const_cast<char*>("starling")};
  for (std::string& arg : args) argv.push_back(arg.data());
  argv.push_back(nullptr);
  testing::internal::CaptureStdout();
  testing::internal::CaptureStderr();
  const int code = RunDriver(argv.data(), built_in);
  return {code, testing::internal::GetCapturedStdout(), testing::internal::GetCapturedStderr()};
}

TEST(Driver, GivesAVerbItsFlagsAndWords) {
  const Answer answer = AnswerTo({"train", "it", "--steps=4"});
  EXPECT_EQ(answer.code, 7);
  EXPECT_EQ(answer.out, "4 steps of it, ");
  EXPECT_EQ(AnswerTo({"train", "it", "too"}).err,
            "starling: train takes no \"too\"; one word will do\n");
}

TEST(Driver, ABinaryWithAConfigNeedsNoVerb) {
  EXPECT_EQ(AnswerTo({"--steps=5"}, {"file", "its config"}).out, "5 steps of , its config");
  EXPECT_EQ(AnswerTo({}).code, 2);
}

TEST(Driver, TellsOfAnErrorAndHasACodeForIt) {
  const Answer answer = AnswerTo({"train", "--steps=0"});
  EXPECT_EQ(answer.code, 1);
  EXPECT_EQ(answer.err, "starling: no steps\n");
}

TEST(Driver, PrintsTheCommitAndThenTheVersion) {
  EXPECT_THAT(
      AnswerTo({"--version"}).out,
      testing::MatchesRegex(std::string("starling ([0-9a-f]+|unknown)( \\(dirty\\))? version ") +
                            kStarlingVersion + "\n"));
}

TEST(Driver, HelpOnAVerbIsItsOwnHelp) {
  const Answer answer = AnswerTo({"help", "train"});
  EXPECT_EQ(answer.code, 0);
  EXPECT_THAT(answer.out, HasSubstr("--steps=NUMBER"));
  EXPECT_EQ(answer.out, AnswerTo({"train", "--help"}).out);
  EXPECT_THAT(AnswerTo({"help", "trian"}).err, HasSubstr("did you mean \"train\"?"));
  EXPECT_EQ(AnswerTo({"help", "trian"}).code, 0);
  for (const char* word : {"help", "version", "--help"}) {
    EXPECT_EQ(AnswerTo({"help", word}).out, AnswerTo({"help"}).out) << word;
  }
}

TEST(Driver, HelpHasTheGroupsOfLinkedVerbs) {
  EXPECT_THAT(AnswerTo({"help"}).out, HasSubstr("\n\nTrain from a config:\n  train "));
  EXPECT_THAT(AnswerTo({"help"}).out, Not(HasSubstr("Predict speed")));
}

TEST(Driver, KnowsTheVerbsOfAnInstallation) {
  EXPECT_THAT(AnswerTo({"examples"}).err, HasSubstr("a clone has the examples in docs/"));
  EXPECT_THAT(AnswerTo({"example"}).err, HasSubstr("did you mean \"examples\"?"));
}

TEST(Driver, KnowsVerbsThatAreNotLinked) {
  EXPECT_THAT(AnswerTo({"help"}).out, HasSubstr("train      trains in a test\n"));
  EXPECT_THAT(AnswerTo({"help"}).out, Not(HasSubstr("sweep")));
  const Answer answer = AnswerTo({"sweep"});
  EXPECT_EQ(answer.code, 2);
  EXPECT_EQ(
      answer.err,
      "starling: this program was built without the command \"sweep\"; //experiments:starling "
      "has all, and `verbs` of a starling_experiment says which it has\n");
  EXPECT_THAT(AnswerTo({"swep"}).err, HasSubstr("no command \"swep\"; did you mean \"sweep\"?"));
}

}  // namespace
}  // namespace starling

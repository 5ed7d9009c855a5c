// Holds today's config fields to those of the releases: each new field and each changed default
// needs its line in experiments/plan/migration/field_changes.cc.
#include "core/config/fields.h"

#include <cstdlib>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "core/config/text.h"
#include "core/files/file_io.h"
#include "core/plugin_table.h"
#include "experiments/commands/commands.h"
#include "experiments/plan/migration/field_changes.h"
#include "experiments/plan/migration/format_version.h"
#include "experiments/sweep/sweep.pb.h"
#include "gmock/gmock.h"
#include "google/protobuf/descriptor.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// The default of each field by its name. Messages are in it too, with no value.
using Fields = std::map<std::string, std::string>;

constexpr std::pair<int, const char*> kReleases[] = {
    {1, "4f9cbba"},  {2, "09275f9"},  {3, "0f58983e"}, {4, "36e5f7e9"}, {4, "d77703c9"},
    {4, "49ad9885"}, {5, "8211d3ee"}, {6, "53c977d4"}, {7, "36e30b42"}};

Fields FieldsOf(const std::string& release) {
  const std::string text = ReadFile("tests/releases/stored/" + release + ".fields.txt").value();
  Fields fields;
  for (const absl::string_view line : absl::StrSplit(text, '\n', absl::SkipEmpty())) {
    if (line[0] == '#') continue;
    const std::pair<std::string, std::string> entry = absl::StrSplit(line, absl::MaxSplits(' ', 1));
    fields.insert(entry);
  }
  return fields;
}

template <typename Described>
std::string NameOf(const Described& described) {
  return std::string(absl::StripPrefix(described.full_name(), "starling."));
}

// Adds `type` and the messages in it.
void AddTypes(const Descriptor& type, std::map<std::string, const Descriptor*>* types) {
  if (!types->emplace(NameOf(type), &type).second) return;
  for (int i = 0; i < type.field_count(); ++i) {
    if (IsPlainMessage(*type.field(i))) AddTypes(*type.field(i)->message_type(), types);
  }
}

// Returns the messages of sweeps, experiments and plug-ins. With `release`, only of the plug-ins
// that it had: no stored config has the others.
std::map<std::string, const Descriptor*> Types(const Fields* release = nullptr) {
  std::map<std::string, const Descriptor*> types;
  AddTypes(*Sweep::descriptor(), &types);
  for (const std::string& kind : PluginTable::Global().Kinds()) {
    for (const PluginInfo* info : PluginTable::Global().List(kind)) {
      const Descriptor& type = *info->default_config->GetDescriptor();
      if (release == nullptr || release->count(NameOf(type)) > 0) AddTypes(type, &types);
    }
  }
  return types;
}

// Returns a default as FieldChange::before writes it.
std::string AsValue(const FieldDescriptor& field, const std::string& text) {
  if (IsPluginRef(field)) return absl::StrCat("{ name: \"", text, "\" }");
  const bool quoted = field.cpp_type() == FieldDescriptor::CPPTYPE_STRING && !field.is_repeated();
  return quoted ? absl::StrCat("\"", text, "\"") : text;
}

// Returns what field_changes.cc lacks for `field`, or "".
std::string ProblemOf(const FieldDescriptor& field, int format, const Fields& release) {
  const std::string name = NameOf(field), today = RulesOf(field).default_();
  const FieldChange* change = ChangeAfter(format, name);
  const auto then = release.find(name);
  if ((then == release.end()) != IsAddedAfter(format, name)) {
    return then == release.end() ? "is new, and needs a line with kAdded" : "is not new";
  }
  if (then == release.end() || then->second.empty()) {
    const bool stays_open = change == nullptr || change->before.empty();
    return stays_open && !today.empty() ? "needs the value that does what its absence did" : "";
  }
  const std::string before = AsValue(field, then->second);
  const bool is_kept = change == nullptr ? today == then->second : change->before == before;
  return is_kept ? "" : absl::StrCat("has another default, and needs kNewDefault with ", before);
}

std::vector<std::string> Problems(int format, const Fields& release) {
  std::vector<std::string> problems;
  for (const auto& [name, type] : Types(&release)) {
    for (int i = 0; i < type->field_count(); ++i) {
      const std::string problem = ProblemOf(*type->field(i), format, release);
      if (!problem.empty()) problems.push_back(absl::StrCat(NameOf(*type->field(i)), " ", problem));
    }
  }
  return problems;
}

TEST(FieldsTest, EveryChangeSinceAReleaseIsInTheTable) {
  for (const auto& [format, release] : kReleases) {
    EXPECT_THAT(Problems(format, FieldsOf(release)), IsEmpty())
        << "since " << release << "; see experiments/plan/migration/field_changes.h";
  }
}

// Users of a release may have given their own plug-ins any name that it did not have.
TEST(FieldsTest, PluginsAddedSince09275f9GiveWayToUsers) {
  const Fields release = FieldsOf("09275f9");
  for (const std::string& kind : PluginTable::Global().Kinds()) {
    for (const PluginInfo* info : PluginTable::Global().List(kind)) {
      const Descriptor& type = *info->default_config->GetDescriptor();
      // The lists of a release do not tell plug-ins without a config apart.
      if (release.count(NameOf(type)) > 0 || type.field_count() == 0) continue;
      EXPECT_EQ(type.file()->package(), "starling.built_in") << type.name();
    }
  }
}

TEST(FieldsTest, NoticesANewFieldAndAnotherDefault) {
  Fields release = FieldsOf("09275f9");
  release.erase("SgdConfig.nesterov");
  release["Train.eval_every_steps"] = "7";
  release["Train.micro_batches"] = "";
  EXPECT_THAT(Problems(2, release),
              ElementsAre(HasSubstr("SgdConfig.nesterov is new"),
                          HasSubstr("Train.micro_batches needs the value"),
                          HasSubstr("Train.eval_every_steps has another default")));
}

TEST(FieldsTest, TheTableIsInOrderAndItsValuesParse) {
  const auto types = Types();
  int last = 2;
  for (const FieldChange& change : FieldChanges()) {
    SCOPED_TRACE(change.field);
    EXPECT_GE(change.format, last);
    last = change.format;
    const size_t dot = change.field.rfind('.');
    const auto type = types.find(std::string(change.field.substr(0, dot)));
    // Only a program with CUDA has backend nccl.
    if (type == types.end() && change.field.substr(0, dot) == "NcclConfig") continue;
    ASSERT_NE(type, types.end());
    const std::string field(change.field.substr(dot + 1));
    EXPECT_NE(type->second->FindFieldByName(field), nullptr);
    if (change.before.empty()) continue;
    const std::unique_ptr<google::protobuf::Message> message(
        google::protobuf::MessageFactory::generated_factory()->GetPrototype(type->second)->New());
    EXPECT_EQ(ParseText(absl::StrCat(field, ": ", change.before), "before", message.get()),
              absl::OkStatus());
  }
  EXPECT_LE(last, kFormatVersion);
}

TEST(FieldsTest, DescribeShowsEveryFieldThatIsNotHidden) {
  const auto described = [](const std::vector<std::string>& words) {
    testing::internal::CaptureStdout();
    EXPECT_EQ(LinkedCommands().at("describe").run(words, {}).value_or(-1), 0);
    return testing::internal::GetCapturedStdout();
  };
  const auto expect_all = [](const Descriptor& root, const std::string& text) {
    std::map<std::string, const Descriptor*> types;
    AddTypes(root, &types);
    for (const auto& [name, type] : types) {
      const std::string title = absl::StrCat("config (", type->full_name(), "):");
      const size_t begin = text.find(title);
      ASSERT_NE(begin, std::string::npos) << name;
      EXPECT_EQ(text.rfind(title), begin) << name << " is shown twice";
      const std::string section = text.substr(begin, text.find("\nconfig (", begin) - begin);
      for (int i = 0; i < type->field_count(); ++i) {
        const auto is_shown =
            testing::Matches(testing::ContainsRegex("\n  " + type->field(i)->name() + "[ \n]"));
        EXPECT_NE(is_shown(section), RulesOf(*type->field(i)).hidden()) << type->field(i)->name();
      }
    }
  };
  const std::string experiment = described({"experiment"});
  expect_all(*Experiment::descriptor(), experiment);
  expect_all(*Sweep::descriptor(), described({"sweep"}) + experiment);
  for (const PluginInfo* info : PluginTable::Global().List("dataset")) {
    expect_all(*info->default_config->GetDescriptor(), described({"dataset", info->facts.name}));
  }
}

// The file among the test's outputs is the one to add here with the next release.
TEST(FieldsTest, ListsTodaysFields) {
  std::string text;
  for (const auto& [name, type] : Types()) {
    absl::StrAppend(&text, name, "\n");
    for (int i = 0; i < type->field_count(); ++i) {
      const std::string& value = RulesOf(*type->field(i)).default_();
      absl::StrAppend(&text, NameOf(*type->field(i)), value.empty() ? "" : " ", value, "\n");
    }
  }
  EXPECT_THAT(text, HasSubstr("\nGossipConfig.order AWC\n"));
  const char* outputs = std::getenv("TEST_UNDECLARED_OUTPUTS_DIR");
  ASSERT_NE(outputs, nullptr);
  EXPECT_EQ(WriteFileAtomically(absl::StrCat(outputs, "/fields.txt"), text), absl::OkStatus());
}

}  // namespace
}  // namespace starling

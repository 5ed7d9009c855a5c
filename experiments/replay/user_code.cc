#include "experiments/replay/user_code.h"

#include <cstdint>
#include <filesystem>
#include <set>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/config/fields.h"
#include "core/config/path.pb.h"
#include "core/config/resolve.h"
#include "core/files/file_io.h"
#include "core/files/names.h"
#include "core/files/python_sources.h"
#include "core/plugin_table.h"
#include "experiments/launch/jobs.h"
#include "experiments/plan/migration/removed_fields.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"
#include "experiments/replay/replayer.h"
#include "google/protobuf/descriptor.h"
#include "google/protobuf/message.h"

namespace starling {
namespace {

class UserCodeFinder {
 public:
  // `origin` says where the config is written.
  void AddConfig(const Experiment& config, const std::string& origin) {
    const size_t known = python_configs_.size();
    AddFields(config, /*plugin=*/"");
    if (python_configs_.size() > known) origins_.push_back(origin);
  }

  std::string Notes() const {
    std::string notes;
    if (!origins_.empty()) {
      absl::StrAppend(&notes,
                      "note: replay executes Python with your permissions: ", "the expressions in ",
                      absl::StrJoin(origins_, " and "), python_files_.empty() ? "" : ", and ",
                      absl::StrJoin(python_files_, ", "), "\n");
    }
    if (!torchscript_files_.empty()) {
      absl::StrAppend(&notes, "note: replay executes TorchScript with your permissions: ",
                      absl::StrJoin(torchscript_files_, ", "), "\n");
    }
    return notes;
  }

 private:
  using Field = google::protobuf::FieldDescriptor;
  using Message = google::protobuf::Message;

  // `plugin` names the innermost plug-in to whose config `message` belongs.
  void AddFields(const Message& message, const std::string& plugin) {
    const auto& reflection = *message.GetReflection();
    std::vector<const Field*> fields;
    reflection.ListFields(message, &fields);
    for (const Field* field : fields) {
      const bool list = field->is_repeated();
      const int count = list ? reflection.FieldSize(message, field) : 1;
      for (int i = 0; i < count; ++i) {
        if (field->options().GetExtension(is_path)) {
          AddPath(list ? reflection.GetRepeatedString(message, field, i)
                       : reflection.GetString(message, field),
                  plugin, message);
        } else if (field->cpp_type() == Field::CPPTYPE_MESSAGE) {
          AddChild(*field,
                   list ? reflection.GetRepeatedMessage(message, field, i)
                        : reflection.GetMessage(message, field),
                   plugin);
        }
      }
    }
  }

  void AddChild(const Field& field, const Message& child, const std::string& plugin) {
    if (IsPlainMessage(field)) AddFields(child, plugin);
    if (!IsPluginRef(field)) return;
    const auto& ref = static_cast<const PluginRef&>(child);
    const FieldRules& rules = RulesOf(field);
    const PluginInfo* info = PluginTable::Global().Find(
        rules.plugin_kind(), ref.name().empty() ? rules.default_() : ref.name());
    if (info == nullptr) return;
    const auto config = UnpackedConfig(*info, ref);
    if (!config.ok()) return;
    if (info->facts.name == "python") python_configs_.insert((*config)->SerializeAsString());
    AddFields(**config, info->facts.name);
  }

  void AddPath(const std::string& path, const std::string& plugin, const Message& config) {
    if (path.empty()) return;
    const std::filesystem::path file = UserPath(path);
    if (plugin == "torchscript") torchscript_files_.insert(ShellWord(file.string()));
    // A user's own plug-in may run a Python file, too.
    if (plugin != "python" && !absl::EndsWith(path, ".py")) return;
    python_configs_.insert(config.SerializeAsString());
    python_files_.insert(ShellWord(file.string()));
    for (const auto& [name, text] : PythonSources(file.string())) {
      python_files_.insert(ShellWord((file.parent_path() / name).string()));
    }
  }

  std::set<std::string> python_configs_, python_files_, torchscript_files_;
  std::vector<std::string> origins_;  // of the configs that have added to python_configs_
};

}  // namespace

// What cannot be read here cannot be executed either, and the replay says why.
std::string UserCodeNotes(const RecordedRun& run, const ConfigOptions& options) {
  UserCodeFinder finder;
  const std::string file = ShellWord(run.File("config.textproto"));
  finder.AddConfig(run.experiment, file);
  if (const auto base = LoadBase(options, ConfigOf(run)); base.ok()) {
    finder.AddConfig(base->config, "--set");
    for (const Arm& arm : base->config.arm()) {
      const auto job = Vary(*base, {arm.set().begin(), arm.set().end()});
      if (job.ok()) finder.AddConfig(job->config, "arm " + ShellWord(arm.name()));
    }
  }
  // To begin at a checkpoint, a replay resolves the config in it, which makes its algorithm.
  const CheckpointDirectory checkpoints(run.path);
  for (const int64_t step : checkpoints.Steps()) {
    const auto manifest = checkpoints.ReadManifest(step);
    if (!manifest.ok()) continue;
    Experiment saved;
    if (!ParseInFormat(manifest->format, manifest->config, "its config", &saved).ok()) continue;
    Experiment made;
    *made.mutable_algorithm() = saved.algorithm();
    finder.AddConfig(made, ShellWord(checkpoints.Path(step, kCheckpointManifestFile)));
  }
  return finder.Notes();
}

}  // namespace starling

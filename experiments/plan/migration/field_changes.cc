#include "experiments/plan/migration/field_changes.h"

#include <algorithm>

namespace starling {
namespace {

constexpr FieldChange::Kind kAdded = FieldChange::kAdded, kNewDefault = FieldChange::kNewDefault;

constexpr FieldChange kChanges[] = {
    {2, kAdded, "AdamConfig.bias_correction", "true"},
    {2, kAdded, "AdamWConfig.bias_correction", "true"},
    {2, kAdded, "D2Config.order", "ATC"},
    {2, kAdded, "Experiment.min_workers", ""},
    {2, kAdded, "Experiment.pipeline", ""},
    {2, kAdded, "FromFileConfig.directed", "false"},
    {2, kAdded, "GossipConfig.consensus_power", "0"},
    {2, kAdded, "Gpt2Config.tied", "true"},
    {2, kAdded, "LogisticRegressionConfig.l2", "0"},
    {2, kAdded, "Mixing.allow_divergence", "true"},
    {2, kAdded, "Mixing.compressor", ""},
    {2, kAdded, "Mixing.memory", "1"},
    {2, kAdded, "Mixing.qsr_alpha", "0"},
    {2, kAdded, "Mixing.rounds", "1"},
    {2, kAdded, "PacedConfig.activation_mb", "1"},
    {2, kAdded, "Pipeline.flush_every_steps", "1"},
    {2, kAdded, "Pipeline.placement", ""},
    {2, kAdded, "Pipeline.replicas", ""},
    {2, kAdded, "Pipeline.schedule", "ONE_F_ONE_B"},
    {2, kAdded, "Pipeline.stages", "1"},
    {2, kAdded, "QuadraticConfig.above_optimum", "false"},
    {2, kAdded, "Sweep.tune_seeds", "1"},
    {2, kAdded, "SweepArm.base_file", ""},
    {2, kAdded, "SweepArm.name", ""},
    {2, kAdded, "SweepArm.tune", ""},
    {2, kAdded, "TensorFileConfig.group_by", ""},
    {2, kAdded, "Train.init_from", ""},
    {2, kAdded, "Train.schedule_steps", ""},
    {2, kAdded, "Train.stop_at_target", "false"},
    {2, kAdded, "Train.sync_seconds", ""},
    {2, kAdded, "Train.target_accuracy", ""},
    {2, kAdded, "Train.target_loss", ""},
    {2, kAdded, "Train.target_mrr", ""},
    {2, kAdded, "Train.tf32", "false"},
    {2, kNewDefault, "Train.bucket_mb", "25"},

    // Format 2 changed these behaviours, and format 3 has fields that bring them back.
    {2, kNewDefault, "ImagefolderConfig.fingerprint_contents", "false"},
    {2, kNewDefault, "ImagefolderConfig.use_test_folder", "false"},
    {2, kNewDefault, "LocalSgdConfig.average_parameters", "true"},
    {2, kNewDefault, "Mixing.at_interval_start", "true"},
    {2, kNewDefault, "TensorFileConfig.labels_as_given", "true"},
    {3, kAdded, "ImagefolderConfig.fingerprint_contents", "true"},
    {3, kAdded, "ImagefolderConfig.use_test_folder", "true"},
    {3, kAdded, "LocalSgdConfig.average_parameters", "false"},
    {3, kAdded, "Mixing.at_interval_start", "false"},
    {3, kAdded, "TensorFileConfig.labels_as_given", "false"},

    {3, kAdded, "PythonDatasetConfig.align_splits", "false"},
    {3, kAdded, "PythonDatasetConfig.collate_fn", ""},
    {3, kAdded, "PythonDatasetConfig.seed_import", "false"},
    {3, kAdded, "PythonDatasetConfig.validation_cut", "STRIDE"},
    {3, kAdded, "PythonModelConfig.as_state_dict", "false"},
    {3, kAdded, "PythonModelConfig.seed_import", "false"},
    {3, kAdded, "PythonModelConfig.share_frozen", "false"},
    {3, kAdded, "TorchscriptConfig.as_state_dict", "false"},
    {3, kAdded, "TorchscriptConfig.share_frozen", "false"},
    {3, kAdded, "Checkpoint.all_reduce_average", "true"},
    {3, kAdded, "Train.eval_batch_size", "0"},
    {3, kAdded, "Train.exact_consensus", "true"},
    {3, kNewDefault, "Train.evaluate_each_worker", "true"},

    {3, kAdded, "Experiment.ParamGroup.lr", ""},
    {3, kAdded, "Experiment.ParamGroup.lr_factor", ""},
    {3, kAdded, "Experiment.ParamGroup.match", ""},
    {3, kAdded, "Experiment.ParamGroup.weight_decay", ""},
    {3, kAdded, "Experiment.param_group", ""},
    {3, kAdded, "GraphFileConfig.more_names", "false"},
    {3, kAdded, "MuonConfig.output_by_order", "true"},
    {3, kAdded, "Warmup.exact_start", "false"},

    {3, kAdded, "Sweep.tune_extension_trials", ""},
    {3, kAdded, "Sweep.tune_extensions", ""},
    {3, kAdded, "Sweep.tune_trials", ""},

    {3, kAdded, "AllreduceConfig.compress_with_lr", "false"},
    {3, kAdded, "DctConfig.per_tile", "false"},
    {3, kAdded, "DilocoConfig.split_tensors", "false"},
    {3, kAdded, "LocalSgdConfig.start_step", "0"},
    {3, kAdded, "PowerSgdConfig.products", "1"},
    {3, kAdded, "RandomKConfig.all_reduce", "false"},
    {3, kAdded, "TopKConfig.fixed_count", "false"},
    {3, kAdded, "TopKConfig.tiles", "false"},

    {3, kAdded, "TensorFileConfig.holdout", "END"},
    {3, kAdded, "TensorFileConfig.target_column_as_classes", "false"},
    {3, kAdded, "TextConfig.cut_long_lines", "false"},

    // Four seconds were a bug, which ended runs on healthy links.
    {3, kAdded, "MpiConfig.silence_seconds", "60"},
    {3, kAdded, "NcclConfig.silence_seconds", "60"},

    {4, kAdded, "AdPsgdConfig.background", "false"},
    {4, kAdded, "Conditions.attack", ""},
    {4, kAdded, "Conditions.attack_scale", ""},
    {4, kAdded, "Conditions.byzantine_ranks", ""},
    {4, kAdded, "Conditions.byzantine_workers", ""},
    {4, kAdded, "Conditions.message_loss", ""},
    {4, kAdded, "Conditions.sampled_workers", ""},
    {4, kAdded, "DilocoConfig.reject_above", ""},
    {4, kAdded, "DssfnConfig.grow", "false"},
    {4, kAdded, "DssfnConfig.min_layer_gain", "0.1"},
    {4, kAdded, "DssfnConfig.min_node_gain", "0.005"},
    {4, kAdded, "DssfnConfig.node_step", "50"},
    {4, kAdded, "Experiment.conditions", ""},
    {4, kAdded, "Experiment.local_parameters", ""},
    {4, kAdded, "Experiment.metric", ""},
    {4, kAdded, "Experiment.Metric.file", ""},
    {4, kAdded, "Experiment.Metric.function", ""},
    {4, kAdded, "Experiment.Metric.larger_is_better", "true"},
    {4, kAdded, "Experiment.Metric.name", ""},
    {4, kAdded, "Experiment.simulated_time", ""},
    {4, kAdded, "Experiment.SimulatedTime.cluster", ""},
    {4, kAdded, "Experiment.SimulatedTime.compute_ms", ""},
    {4, kAdded, "Faults.change", ""},
    {4, kAdded, "Faults.Change.at_step", ""},
    {4, kAdded, "Faults.Change.cut", ""},
    {4, kAdded, "Faults.Change.join", ""},
    {4, kAdded, "Faults.Change.lapse", ""},
    {4, kAdded, "Faults.Change.lost", ""},
    {4, kAdded, "Faults.Change.precedes_evaluation", ""},
    {4, kAdded, "Faults.Change.reported_until", ""},
    {4, kAdded, "Faults.Change.worker", ""},
    {4, kAdded, "Faults.Change.Join.donor", ""},
    {4, kAdded, "Faults.Change.Join.worker", ""},
    {4, kAdded, "Faults.Change.Lapse.after", ""},
    {4, kAdded, "Faults.Change.Lapse.shard", ""},
    {4, kAdded, "Faults.Change.Lapse.worker", ""},
    {4, kAdded, "GradientTrackingConfig.sequential", "false"},
    {4, kAdded, "LibsvmConfig.targets", "AUTO"},
    {4, kAdded, "LocalLauncherConfig.fresh_processes", ""},
    {4, kAdded, "Mixing.grace_seconds", ""},
    {4, kAdded, "Mixing.reset_error_feedback", "true"},
    {4, kAdded, "PythonDatasetConfig.test_group_by", ""},
    {4, kAdded, "PythonDatasetConfig.validation_group_by", ""},
    {4, kAdded, "Pipeline.place_by_gradients", "true"},
    {4, kAdded, "SimConfig.batch_per_worker", "true"},
    {4, kAdded, "SsfnConfig.drop_unused_nodes", "false"},
    {4, kAdded, "Pipeline.keep_tied", "false"},
    {4, kAdded, "Pipeline.precision", "SAME"},
    {4, kAdded, "TensorFileConfig.group_holdout", "IGNORE"},
    {4, kAdded, "TensorFileConfig.test_group_by", ""},
    {4, kAdded, "TensorFileConfig.validation_group_by", ""},
    {4, kAdded, "Train.evaluate_on_own_data", ""},
    {4, kAdded, "Train.raw_worker_sample", "true"},
    {4, kAdded, "Train.threads_per_worker", ""},
    {4, kAdded, "Train.validate_at_ends", ""},
    {4, kAdded, "Train.workers_per_pass", ""},
    {5, kAdded, "built_in.OverlappedDilocoConfig.fragments", ""},
    {5, kAdded, "built_in.OverlappedDilocoConfig.scale_inner_lr", ""},
    {5, kAdded, "built_in.OverlappedDilocoConfig.bfloat16_state", ""},
    {5, kAdded, "built_in.OverlappedDilocoConfig.spike_factor", ""},
    {5, kAdded, "built_in.OverlappedDilocoConfig.row_weights", ""},
    {5, kAdded, "Sweep.task_axis", ""},
    {5, kAdded, "Train.gradient_norm_examples", ""},

    {6, kAdded, "built_in.OneBitConfig.stretch", ""},

    {7, kAdded, "PythonModelConfig.save_counters", "false"},
    {7, kAdded, "TensorFileConfig.totals_as_example", "true"},
};

}  // namespace

absl::Span<const FieldChange> FieldChanges() { return kChanges; }

const FieldChange* ChangeAfter(int format, absl::string_view field,
                               absl::Span<const FieldChange> changes) {
  for (const FieldChange& change : changes) {
    if (change.format > format && change.field == field) return &change;
  }
  return nullptr;
}

bool IsAddedAfter(int format, absl::string_view field, absl::Span<const FieldChange> changes) {
  return std::any_of(changes.begin(), changes.end(), [&](const FieldChange& change) {
    return change.format > format && change.kind == FieldChange::kAdded && change.field == field;
  });
}

}  // namespace starling

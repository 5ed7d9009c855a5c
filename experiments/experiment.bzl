"""starling_experiment and starling_sweep: runnable binaries that link just the plug-ins they need.

    load("//experiments:experiment.bzl", "starling_experiment")   # elsewhere: @starling//experiments:...

    starling_experiment(
        name = "my_experiment",
        config = "my_experiment.textproto",
        plugins = DEFAULT_PLUGINS + ["//my/algorithm"],
    )

`bazel run :my_experiment` trains the config, and `bazel run :my_experiment -- --set train.epochs=1`
trains a variant of it. The binary also has every verb of `starling`, or only those that `verbs`
names. starling_sweep takes the definition of a sweep instead, and `bazel run` runs that sweep.
"""

load("//cluster/pipeline:plugins.bzl", "PLACEMENT_PLUGINS")
load("//comm:plugins.bzl", "BACKEND_PLUGINS", "COMPRESSOR_PLUGINS")
load("//experiments/record:plugins.bzl", "METRIC_SINK_PLUGINS")
load("//data:plugins.bzl", "DATASET_PLUGINS", "PARTITION_PLUGINS")
load("//experiments/sweep:plugins.bzl", "LAUNCHER_PLUGINS")
load("//models:plugins.bzl", "MODEL_PLUGINS")
load("//optim:plugins.bzl", "ALGORITHM_PLUGINS", "OPTIMIZER_PLUGINS", "SCHEDULE_PLUGINS")
load("//third_party/unity:link.bzl", "from_batches")
load("//topology:plugins.bzl", "TOPOLOGY_PLUGINS")

# Returns a label that means this repository in any workspace.
def _starling(label):
    return str(Label(label))

# All plug-ins of Starling.
DEFAULT_PLUGINS = [_starling(label) for label in (
    ALGORITHM_PLUGINS +
    BACKEND_PLUGINS +
    COMPRESSOR_PLUGINS +
    DATASET_PLUGINS +
    LAUNCHER_PLUGINS +
    METRIC_SINK_PLUGINS +
    MODEL_PLUGINS +
    OPTIMIZER_PLUGINS +
    PARTITION_PLUGINS +
    PLACEMENT_PLUGINS +
    SCHEDULE_PLUGINS +
    TOPOLOGY_PLUGINS +
    ["//python:parts"]
)]

# All verbs of `starling` and the libraries that define them. The library of `describe` also defines
# `list`, and that of `sites` also `store`.
VERBS = {
    "advise": "//experiments/commands/prediction:advise_command",
    "calibrate": "//experiments/commands/prediction:calibrate_command",
    "check": "//experiments/commands/checking:check_command",
    "compare": "//experiments/commands/prediction:compare_command",
    "describe": "//experiments/commands/inspection:describe_command",
    "doctor": "//experiments/commands/inspection:doctor_command",
    "export": "//experiments/commands:export_command",
    "fetch": "//experiments/commands:fetch_command",
    "fit": "//experiments/commands/prediction:fit_command",
    "predict": "//experiments/commands/prediction:predict_command",
    "replay": "//experiments/commands:replay_command",
    "report": "//experiments/commands:report_command",
    "sites": "//experiments/commands:sites_command",
    "sweep": "//experiments/commands:sweep_command",
    "train": "//experiments/commands:train_command",
    "verify": "//experiments/commands:verify_command",
}

def starling_sweep(name, config, plugins = DEFAULT_PLUGINS, **kwargs):
    """Makes the binary `name`, which runs a sweep when started without a verb.

    Args:
      name: of the target.
      config: a .textproto with the sweep. It must contain its base (`base`) and not refer to a file
        (`base_file`).
      plugins: as for starling_experiment.
      **kwargs: passed on to cc_binary.
    """
    _starling_binary(name, plugins, VERBS.keys(), config, True, kwargs)

def starling_experiment(name, plugins = DEFAULT_PLUGINS, config = None, verbs = VERBS.keys(), **kwargs):
    """Makes the binary `name`.

    Args:
      name: of the target.
      plugins: labels of the plug-ins to link. DEFAULT_PLUGINS are all of Starling's own.
      config: a .textproto that becomes part of the binary, which trains it when started without
        a verb. Without one the binary needs a verb, as `starling train --config=FILE`.
      verbs: the verbs that the binary has. A binary with fewer verbs is built faster.
      **kwargs: passed on to cc_binary.
    """
    _starling_binary(name, plugins, verbs, config, False, kwargs)

def _starling_binary(name, plugins, verbs, config, is_sweep, kwargs):
    file = config or ""
    contents = "cat $(SRCS);" if config else "true;"
    native.genrule(
        name = name + "_config_cc",
        srcs = [config] if config else [],
        outs = [name + "_config.cc"],
        cmd = "\n".join([
            "{",
            "echo '#include \"experiments/launch/built_in_config.h\"';",
            "echo 'namespace starling {';",
            "printf 'BuiltInConfig GetBuiltInConfig() { return {\"%s\", R\"STARLING(';" % file,
            contents,
            "echo ')STARLING\", %s}; }';" % ("true" if is_sweep else "false"),
            "echo '}  // namespace starling';",
            "} > $@",
        ]),
    )
    native.cc_library(
        name = name + "_config",
        srcs = [name + "_config.cc"],
        deps = [_starling("//experiments/launch:built_in_config")],
        alwayslink = True,
    )
    native.cc_binary(
        name = name,
        stamp = 1,  # so that runs can record the commit
        deps = from_batches(name, [
            ":" + name + "_config",
            _starling("//experiments:main"),
        ] + [
            _starling(VERBS[verb])
            for verb in verbs
        ] + plugins, kwargs),
        **kwargs
    )

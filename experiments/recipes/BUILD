load("//core:library.bzl", "embedded_texts", "starling_library", "starling_test")
load("//experiments:experiment.bzl", "starling_experiment")

# One line per recipe; `./bazelw run //experiments/recipes:NAME` trains it.
RECIPES = [
    "gpt2",
    "gpt2_small",
    "gpt2_stages",
    "resnet50",
    "resnet_small",
    "transformer_base",
    "transformer_big",
    "transformer_small",
]

[starling_experiment(
    name = recipe,
    config = recipe + ".textproto",
) for recipe in RECIPES]

filegroup(
    name = "files",
    srcs = glob(["**/*.textproto", "**/*.txt"]),
    visibility = ["//python:__subpackages__", "//tests:__subpackages__", "//tools/league:__pkg__"],
)

# An installed program has no experiments/configs, so the quickstart is a recipe too.
genrule(
    name = "quickstart_copy",
    srcs = ["//experiments/configs:quickstart.textproto"],
    outs = ["quickstart.textproto"],
    cmd = "cp $< $@",
)

embedded_texts(
    name = "library",
    srcs = glob(["**/*.textproto"], exclude = ["**/*.sweep.textproto"]) + ["quickstart.textproto"],
    below = "experiments/recipes",
    function = "RecipeLibrary",
    header = "experiments/recipes/library.h",
)

starling_library(
    name = "recipes",
    srcs = ["library.cc", "library.h", "recipes.cc"],
    visibility = ["//experiments:__subpackages__", "//python:__subpackages__"],
    deps = [
        "//core:status",
        "//core/config:nearest",
        "//core/config:problem",
        "//core/config:text",
        "//core/files:file_io",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/plan/migration:format",
        "//experiments/plan/migration:removed_fields",
    ],
)

starling_test(
    name = "recipes_test",
    deps = [":recipes", "//core/config:problem", "//experiments/plan:experiment_cc_proto"],
)

# libFuzzer on our own parsers, five minutes each:  ./bazelw test //tests/fuzz
load("//core:library.bzl", "starling_library")

FUZZERS = [
    "config",
    "table",
    "topology",
    "libsvm",
    "npy",
    "safetensors",
    "manifest",
]

test_suite(
    name = "fuzz",
    tags = ["manual"],
    tests = [name + "_proof" for name in FUZZERS],
)

# They compile the checkout's sources, so they run outside the sandbox and are never cached.
[
    py_test(
        name = name + "_proof",
        size = "large",
        srcs = ["fuzz.py"],
        args = [name],
        main = "fuzz.py",
        tags = [
            "external",
            "local",
            "manual",
            "proof",
        ],
    )
    for name in FUZZERS
]

# Every build compiles the fuzzers, so that they keep up with the parsers.
starling_library(
    name = "fuzzer",
    testonly = True,
)

starling_library(
    name = "config_fuzzer",
    testonly = True,
    hdrs = [],
    deps = [
        ":fuzzer",
        "//core:status",
        "//core/config:test_config_cc_proto",
        "//core/config:text",
    ],
)

starling_library(
    name = "table_fuzzer",
    testonly = True,
    hdrs = [],
    deps = [
        ":fuzzer",
        "//core/files:table",
        "//data/formats:table_columns",
    ],
)

starling_library(
    name = "topology_fuzzer",
    testonly = True,
    hdrs = [],
    deps = [
        ":fuzzer",
        "//topology/from_file:graph_file",
        "//topology/from_file:weigh_graph",
    ],
)

starling_library(
    name = "libsvm_fuzzer",
    testonly = True,
    hdrs = [],
    deps = [
        ":fuzzer",
        "//core:registry",
        "//core:status",
        "//data:dataset",
        "//data/datasets/libsvm:libsvm_cc_proto",
    ],
)

starling_library(
    name = "npy_fuzzer",
    testonly = True,
    hdrs = [],
    deps = [
        ":fuzzer",
        "//data/formats:npy",
        "//data/formats:numbers",
    ],
)

starling_library(
    name = "safetensors_fuzzer",
    testonly = True,
    hdrs = [],
    deps = [
        ":fuzzer",
        "//core/files:checksum",
        "//core/files:safetensors",
    ],
)

starling_library(
    name = "manifest_fuzzer",
    testonly = True,
    hdrs = [],
    deps = [
        ":fuzzer",
        "//core/files:checksum",
        "//experiments/record/checkpoints:checkpoint_directory",
    ],
)

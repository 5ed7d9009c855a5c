exports_files(["bazel"])

# compile_commands.json for clangd and other editors:  ./bazelw run //tools:compile_commands
py_binary(name = "compile_commands", srcs = ["compile_commands.py"])

py_test(
    name = "compile_commands_test",
    size = "small",
    srcs = ["compile_commands_test.py"],
    deps = [":compile_commands"],
)

# Counts test results for .ci/run.
py_library(
    name = "tally",
    srcs = ["tally.py", "tally_cases.py"],
    visibility = ["//tools/checks:__pkg__"],
    deps = ["//tools/checks"],
)

py_test(name = "tally_test", size = "small", srcs = ["tally_test.py"], deps = [":tally"])

py_test(
    name = "tally_cases_test",
    size = "small",
    srcs = ["tally_cases_test.py"],
    data = [":tally_planted"],
    deps = [":tally"],
)

# The processor time of each test in .ci/run.
sh_binary(name = "processor_time", srcs = ["processor_time.sh"], visibility = ["//visibility:public"])

py_library(
    name = "case_times",
    srcs = ["case_times.py"],
    visibility = ["//tools:__subpackages__"],
)

# What lets .ci/run cover a test's loops pairwise.
py_library(
    name = "test_sample",
    testonly = True,
    srcs = ["test_sample.py"],
    visibility = ["//:__subpackages__"],
)

py_test(name = "test_sample_test", size = "small", srcs = ["test_sample_test.py"], deps = [":test_sample"])

py_library(name = "slowest", srcs = ["slowest.py"], visibility = ["//tools/checks:__pkg__"])

py_test(
    name = "slowest_test",
    size = "small",
    srcs = ["slowest_test.py"],
    data = ["processor_time.sh"],
    deps = [":case_times", ":slowest"],
)

cc_binary(
    name = "tally_planted",
    testonly = True,
    srcs = ["tally_planted.cc"],
    copts = ["-O0"],
    deps = ["//third_party/gtest:gtest_main"],
)

# The lists of plug-ins:  ./bazelw run //tools:update_plugins
py_binary(
    name = "update_plugins",
    srcs = ["update_plugins.py"],
    visibility = ["//tests:__pkg__", "//tools:__subpackages__"],
)

# A new plug-in:  ./bazelw run //tools:new_plugin -- algorithm late_gossip
alias(name = "new_plugin", actual = "//tools/new_plugin")

py_library(
    name = "debian_python",
    srcs = ["debian_python.py"],
    visibility = ["//tools:__subpackages__"],
)

py_library(
    name = "quick_start",
    testonly = True,
    srcs = ["quick_start.py"],
    visibility = ["//:__subpackages__"],
    deps = ["//tools/warm_start"],
)

load("//tests:driver.bzl", "driver_test")

py_library(
    name = "plain_loop",
    testonly = True,
    srcs = ["plain_loop.py"],
    data = ["habits.py"],
    visibility = ["//tests:__subpackages__"],
    deps = ["//tests:starling"],
)

driver_test(
    name = "habits_test",
    needs = ["python3-torch"],
    deps = [
        ":plain_loop",
        "//tools:test_sample",
    ],
)

driver_test(
    name = "state_test",
    needs = ["python3-torch"],
    deps = [":plain_loop"],
)

driver_test(
    name = "data_test",
    mpirun = True,
    needs = ["python3-torch"],
    deps = [":plain_loop"],
)

driver_test(name = "local_norms_test")

driver_test(
    name = "cores_test",
    needs = ["python3-torch"],
    deps = [":plain_loop"],
)

driver_test(
    name = "stacked_test",
    data = [
        "stackable.py",
        "//tests:starling_on_pretend_device",
    ],
    needs = ["python3-torch"],
    deps = [":plain_loop"],
)

driver_test(
    name = "stages_test",
    data = ["traced.py"],
    needs = ["python3-torch"],
    deps = [":plain_loop"],
)

load("//tests:driver.bzl", "driver_test")

py_library(
    name = "plain_loop",
    testonly = True,
    srcs = ["plain_loop.py"],
    data = ["habits.py"],
    deps = ["//tests:starling"],
)

driver_test(name = "habits_test", deps = [":plain_loop"], needs = ["python3-torch"])

driver_test(name = "state_test", deps = [":plain_loop"], needs = ["python3-torch"])

driver_test(name = "data_test", mpirun = True, deps = [":plain_loop"], needs = ["python3-torch"])

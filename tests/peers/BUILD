load("//tests:driver.bzl", "driver_test")

py_library(
    name = "compare",
    testonly = True,
    srcs = ["compare.py", "torch_worker.py"],
    data = ["//docs:clusters.md", "//tests/gpu:ddp_benchmark.py"],
)

py_library(
    name = "whole_job",
    testonly = True,
    srcs = ["meter.py", "whole_job.py", "whole_job_torch.py"],
    data = ["whole_job.textproto", "//tests/gpu:ddp_benchmark.py"],
)

driver_test(
    name = "peers_test",
    deps = [":compare", ":whole_job"],
)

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

py_library(
    name = "many_workers",
    testonly = True,
    srcs = [
        "flower_fedavg.py",
        "many_workers.py",
        "one_process.py",
        "sampled_clients.py",
        "tiny_nets.py",
    ],
)

driver_test(
    name = "peers_test",
    deps = [":compare", ":many_workers", ":whole_job", "//tests/modules:plain_loop"],
)

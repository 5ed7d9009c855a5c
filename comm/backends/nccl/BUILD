load("//core:library.bzl", "starling_library")
load("//core:plugin.bzl", "plugin_library")
load("//third_party/cuda:cuda_library.bzl", "CUDA_ONLY", "WITHOUT_CUDA", "with_cuda")

exports_files(["nccl.cc"], visibility = ["//python/native:__pkg__"])

starling_library(
    name = "lanes",
    target_compatible_with = CUDA_ONLY,
    deps = [
        "//comm:communicator",
        "//comm:streams",
        "//comm/processes:process_group",
        "//core:status",
        "//core/device",
        "//third_party/cuda:nccl",
        "//third_party/glog",
    ],
)

starling_library(
    name = "facts",
    hdrs = [],
    visibility = ["//experiments:__subpackages__"],
    deps = ["//comm:backend_facts"],
    alwayslink = True,
)

# In programs without CUDA it only says what it needs. It makes backend "tcp" by its name, so a program
# that links this one links that one too.
plugin_library(
    name = "nccl",
    srcs = select({
        "//third_party/cuda:enabled": ["nccl.cc"],
        "//conditions:default": ["absent.cc"],
    }),
    interface = "//comm:backend",
    tags = ["mpi"],  # which starts it
    test_deps = ["//comm/backends/tcp", "//core/device"],
    deps = [":facts", "//core:installed"] + with_cuda([
        ":lanes",
        "//comm:communicator",
        "//comm:stage_streams",
        "//comm/processes:gathering",
        "//comm/processes:launch_environment",
        "//comm/processes:mpi_world",
        "//comm/processes:rendezvous",
        "//core:clock",
        "//core:status",
        "//core/device",
        "//core/device/cuda",
        "//third_party/cuda:nccl",
    ]),
)

# The backend with the host as the card, and sockets as NCCL; for tests.
starling_library(
    name = "nccl_on_host",
    testonly = True,
    srcs = ["lanes.cc", "lanes.h", "nccl.cc", "on_host/nccl_on_host.cc"],
    hdrs = ["on_host/nccl.h"],
    includes = ["on_host"],
    tags = ["mpi"],
    target_compatible_with = WITHOUT_CUDA,
    visibility = ["//tests/gpu:__pkg__"],
    deps = [
        ":facts",
        ":nccl_cc_proto",
        "//comm:backend",
        "//comm:communicator",
        "//comm:stage_streams",
        "//comm:streams",
        "//comm/backends/tcp",
        "//comm/processes:gathering",
        "//comm/processes:launch_environment",
        "//comm/processes:mpi_world",
        "//comm/processes:process_group",
        "//comm/processes:rendezvous",
        "//core:buffer",
        "//core:clock",
        "//core:registry",
        "//core:status",
        "//core/device",
        "//core/device/cuda:on_host",
        "//core/ops",
        "//third_party/glog",
    ],
    alwayslink = True,
)

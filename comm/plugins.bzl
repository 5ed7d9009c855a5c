"""The plug-ins of this folder; written by `./bazelw run //tools:update_plugins`."""

BACKEND_PLUGINS = [
    "//comm/backends/mpi",
    "//comm/backends/nccl",
    "//comm/backends/sim",
    "//comm/backends/tcp",
    "//comm/backends/threads",
]

COMPRESSOR_PLUGINS = [
    "//comm/compressors/bins",
    "//comm/compressors/dct",
    "//comm/compressors/hadamard",
    "//comm/compressors/quantize",
    "//comm/compressors/random_k",
    "//comm/compressors/sign",
    "//comm/compressors/tiled_hadamard",
    "//comm/compressors/top_k",
]

"""The plug-ins of this folder; written by `./bazelw run //tools:update_plugins`."""

DATASET_PLUGINS = [
    "//data/datasets/block_model",
    "//data/datasets/cifar10",
    "//data/datasets/cifar100",
    "//data/datasets/fashion_mnist",
    "//data/datasets/graph_file",
    "//data/datasets/imagefolder",
    "//data/datasets/leaf",
    "//data/datasets/libsvm",
    "//data/datasets/no_data",
    "//data/datasets/python",
    "//data/datasets/synthetic_classification",
    "//data/datasets/tensor_file",
    "//data/datasets/text",
    "//data/datasets/tokens",
    "//data/datasets/translation",
]

PARTITION_PLUGINS = [
    "//data/partitions/dirichlet",
    "//data/partitions/iid",
    "//data/partitions/min_cut",
    "//data/partitions/natural",
    "//data/partitions/random_nodes",
    "//data/partitions/shards",
    "//data/partitions/size_skew",
]

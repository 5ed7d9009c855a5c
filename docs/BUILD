exports_files(
    [
        "clusters.md",
        "compatibility.md",
        "methods/demuon.py",
        "methods/tracking.py",
        "results.md",
        "starling.sbatch",
    ],
    visibility = ["//tests:__subpackages__"],
)

# A page and its examples.
filegroup(
    name = "pytorch",
    srcs = glob(["pytorch/*"]) + ["models.md"],
    visibility = ["//tests:__pkg__"],
)

filegroup(
    name = "python_runs",
    srcs = ["sweeps.md", "python_runs/new_method.ipynb"],
    visibility = ["//python:__pkg__"],
)

filegroup(
    name = "own_loop",
    srcs = glob(["own_loop/*.py"]) + ["data_parallel.md"],
    visibility = ["//python/loop:__pkg__"],
)

filegroup(
    name = "paper",
    srcs = ["paper/robust_gossip.py"],
    visibility = ["//tests/references:__pkg__"],
)

# What a wheel carries for `starling examples` (tools/wheel/examples.py).
filegroup(
    name = "examples",
    srcs = glob(["methods/*.py", "own_loop/*", "paper/*", "python_runs/*", "pytorch/*"]) + [
        "across_sites.md",
        "ddp_to_diloco.md",
        "quickstart.md",
        "starling.sbatch",
        "two_labs.md",
    ],
    visibility = ["//python/release_tests:__pkg__", "//tools/wheel:__pkg__"],
)

filegroup(
    name = "scripts",
    srcs = glob(["own_loop/*.py"]),
    visibility = ["//python/release_tests:__pkg__"],
)

filegroup(
    name = "combinations",
    srcs = ["combinations.md", "methods/demuon.py", "methods/tracking.py"],
    visibility = ["//python/release_tests:__pkg__"],
)

# The pages whose scripts and commands are run, besides those of :examples.
filegroup(
    name = "guides",
    srcs = [
        "auto_clusters.md",
        "compression.md",
        "data_parallel.md",
        "frameworks.md",
        "hsdp.md",
        "local_sgd.md",
        "paper_method.md",
        "paper_experiments.md",
    ],
    visibility = ["//python/release_tests:__pkg__"],
)

# What `./bazelw run //experiments:papers` writes.
filegroup(
    name = "papers",
    srcs = ["reproductions.md"] + glob(["figures/papers_*.svg"]),
    visibility = ["//tools/papers:__pkg__"],
)

# What `./bazelw run //experiments:league` writes.
filegroup(
    name = "leaderboard",
    srcs = ["leaderboard.md"],
    visibility = ["//tools/league:__pkg__"],
)

# The manual as a website:  ./bazelw run //docs:site
alias(name = "site", actual = "//tools/manual")

# Rewrites the generated pages:  ./bazelw run //docs:reference
alias(name = "reference", actual = "//tools/manual:write_reference")

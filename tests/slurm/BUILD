load("//tests:driver.bzl", "driver_test")

exports_files(["with_slurm"], visibility = ["//python/release_tests:__pkg__"])

# Starts Slurm's daemons as root: outside the sandbox.
driver_test(
    name = "slurm_test",
    data = ["//docs:starling.sbatch", "with_slurm"],
    tags = ["no-sandbox"],
)

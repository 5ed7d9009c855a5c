load("//tests:driver.bzl", "driver_test")

# Starts Slurm's daemons as root: outside the sandbox.
driver_test(
    name = "slurm_test",
    data = ["//docs:clusters.md", "//docs:starling.sbatch", "with_slurm"],
    tags = ["no-sandbox"],
)

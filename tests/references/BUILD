load("//python:testing.bzl", "package_test")
load("//tests:driver.bzl", "driver_test")

# The recipes of methods against the numbers of other implementations.
driver_test(
    name = "references_test",
    data = [
        "figures.json",
        "task.py",
        "//experiments/recipes:files",
    ],
    deps = ["//tests:safetensors"],
)

driver_test(name = "traffic_test")

# The classes of starling.methods against the numbers of other implementations.
package_test(
    name = "baselines_test",
    size = "medium",
    data = [
        "baselines.json",
        "baselines_task.py",
        "task.py",
    ],
    imports = ["."],
    needs = [
        "python3-pandas",
        "python3-torch",
    ],
    deps = [
        "//python/loop:workers",
        "//tools:quick_start",
    ],
)

package_test(
    name = "paper_test",
    size = "medium",
    data = ["//docs:paper"],
    needs = [
        "python3-matplotlib",
        "python3-pandas",
        "python3-torch",
    ],
    deps = ["//tools:quick_start"],
)

"""driver_test, driver_proof and light_driver: tests that start the starling binary as a user does.

    load("//tests:driver.bzl", "driver_test")

    driver_test(name = "sweep_test")                    # a medium test from sweep_test.py
    driver_test(name = "resume_test", mpirun = True)    # one that starts mpirun
    driver_test(name = "state_test", needs = ["python3-torch"])    # one that skips without a package

These tests can import the module `starling` from `tests`. It starts binaries that link LibTorch, so
the tests have the tag "torch".
"""

load("//experiments:experiment.bzl", "DEFAULT_PLUGINS", "starling_experiment")
load("//python:embedded.bzl", "with_embedded_package")
load("//tools/packages:needs.bzl", "python_test")

# All plug-ins, for a test's program. It embeds only a part of the Python package.
TEST_PLUGINS = with_embedded_package(DEFAULT_PLUGINS, "//python:parts_for_tests")

def driver_test(name, size = "medium", srcs = None, binary = None, alone = False, mpirun = False, tags = [], deps = [], **kwargs):
    """Declares a py_test from <name>.py.

    Args:
      name: of the target.
      size: as for every test.
      srcs: replaces [<name>.py]. Its only file is also the test's main.
      binary: a driver of the test's own, whose path is the test's first argument.
      alone: whether nothing may run beside the test, because it measures time.
      mpirun: whether the test starts mpirun.
      tags: what to add to those that follow from the above.
      deps: what the test imports besides tests.starling.
      **kwargs: passed on to python_test, which explains `needs`.
    """
    srcs = srcs or [name + ".py"]
    python_test(
        name = name,
        size = size,
        srcs = srcs,
        args = (["$(location %s)" % binary] if binary else []) + kwargs.pop("args", []),
        data = ([binary] if binary else []) + kwargs.pop("data", []),
        tags = ["torch"] + (["exclusive"] if alone else []) + (["mpi"] if mpirun else []) + tags,
        deps = ["//tests:starling"] + deps,
        **kwargs
    )

def driver_proof(name, size = "enormous", tags = [], **kwargs):
    """Declares a driver_test that takes long and runs alone, on demand (docs/benchmarks.md)."""
    driver_test(name, size, alone = True, tags = ["manual", "proof"] + tags, **kwargs)

def light_driver(name, plugins, **kwargs):
    """Declares a driver that starts in a moment, for tests that start it many times.

    Args:
      name: of the target.
      plugins: the models to link, and other plug-ins that the tests need. All plug-ins of Starling
        except the models are linked anyway. Without the models the binary does not need LibTorch.
      **kwargs: passed on to starling_experiment.
    """
    starling_experiment(
        name = name,
        testonly = True,
        plugins = [plugin for plugin in TEST_PLUGINS if "//models/" not in plugin] + plugins,
        **kwargs
    )

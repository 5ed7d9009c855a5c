"""package_test: a Python test that can `import starling`."""

load("//third_party/pybind11:python_only.bzl", "PYTHON_ONLY")
load("//tools/packages:needs.bzl", "python_test")

def package_test(name, program = True, size = "small", needs = ["python3-torch"], deps = [], tags = [], **kwargs):
    """Declares a py_test from <name>.py.

    Args:
      name: of the target.
      program: whether the test starts runs. Without that it need not wait for the whole program.
      size: the test's size, as Bazel defines it.
      needs: the Debian packages without which the test skips.
      deps: as for py_test.
      tags: Bazel's tags.
      **kwargs: passed on to py_test.
    """
    python_test(
        name = name,
        srcs = [name + ".py"],
        # The test's own folder may hold the package's sources, which lack the engine.
        env = dict(kwargs.pop("env", {}), PYTHONSAFEPATH = "1"),
        # An __init__.py in the workspace's folder, which is called starling too, would hide the package.
        legacy_create_init = False,
        needs = needs,
        size = size,
        tags = tags + ["torch"],
        target_compatible_with = PYTHON_ONLY,
        deps = deps + ["//python:package" if program else "//python:library"],
        **kwargs
    )

"""python_test: a py_test that skips where a package is missing."""

_LAUNCHER = "//tools/packages:needs.py"

def python_test(name, srcs, needs = [], args = [], deps = [], **kwargs):
    """Declares a py_test.

    Args:
      name: of the target.
      srcs: as for py_test. The test's main is <name>.py, or else the first.
      needs: packages of third_party/debian-packages-test.txt. Without one of them the test does not
        start, and says that it is skipped.
      args: as for py_test.
      deps: as for py_test.
      **kwargs: passed on to py_test.
    """
    main = name + ".py" if name + ".py" in srcs else srcs[0]
    native.py_test(
        name = name,
        srcs = srcs + [_LAUNCHER],
        main = _LAUNCHER,
        # Bazel drops an empty argument.
        args = [",".join(needs) or ",", "$(rootpath %s)" % main] + args,
        deps = deps + ["//tools/packages:needs"],
        **kwargs
    )

"""release_test: files of this folder, run from a wheel on the packages of requirements.txt."""

_RUNNER = "//tools/wheel:current_torch.py"

def release_test(name, srcs, data = []):
    """Declares a py_test.

    Args:
      name: of the target.
      srcs: the files of tests, each of which gets a process of its own.
      data: all else that they read. They run in a copy of these files, and the wheel has the
        adapters only with //python:adapters and the examples only with //docs:examples.
    """
    native.py_test(
        name = name,
        size = "enormous",
        srcs = [_RUNNER],
        main = _RUNNER,
        args = srcs,
        data = srcs + data + [":support"],
        # The packages and the GPU emulator lie in the user's cache.
        env_inherit = ["HOME", "XDG_CACHE_HOME"],
        legacy_create_init = False,
        # `test //...` must not need these packages, which take 6 GB.
        tags = ["manual", "no-sandbox", "torch"],
        deps = ["//tools/wheel:pinned_tests"],
    )

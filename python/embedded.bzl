"""Rules that embed the Python package, or a part of it, in a program."""

load("//core:library.bzl", "embedded_texts")
load("//third_party/pybind11:python_only.bzl", "PYTHON_ONLY")

def embedded_package(name, srcs, engine = "//python/engine", visibility = None):
    """Declares the plug-in that runs algorithms, topologies and compressors written in Python.

    Args:
      name: of the target. A program links one such target.
      srcs: the package's modules that Python code can import inside that program.
      engine: the bindings that those modules use.
      visibility: of the target.
    """
    embedded_texts(
        name = name + "_sources",
        srcs = srcs,
        below = "starling",
        function = "PackageInPython",
        header = "python/embedded.h",
    )

    # It is in no unity batch, so that an edit of a module compiles nothing else.
    native.cc_library(
        name = name + "_sources",
        srcs = [name + "_sources.cc"],
        tags = ["manual"],
        target_compatible_with = PYTHON_ONLY,
        deps = [":embedded", engine],
        alwayslink = True,
    )
    native.alias(
        name = name,
        actual = select({
            "//third_party/pybind11:is_there": name + "_sources",
            "//conditions:default": "//python/parts:absent",
        }),
        tags = ["manual"],  # `test //...` would compile its dependencies outside their batches.
        visibility = visibility,
    )

def with_embedded_package(plugins, package):
    """Returns `plugins` with the embedded_package `package` in place of //python:parts."""
    return [package if plugin.endswith("//python:parts") else plugin for plugin in plugins]

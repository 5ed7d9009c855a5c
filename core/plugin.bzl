"""plugin_library declares a plug-in, its config message and its test.

    load("//core:plugin.bzl", "plugin_library")            # in another workspace: @starling//core:...

    plugin_library(
        name = "choco",
        interface = "//optim:algorithm",
        test_deps = ["//optim/testing:algorithm_conformance"],
    )

makes :choco from choco.cc, :choco_proto and :choco_cc_proto from choco.proto, and :choco_test from
choco_test.cc. `./bazelw run //tools:new_plugin` writes all of these files (docs/plugins.md).
"""

load("//third_party/cuda:cuda_library.bzl", "cuda_library", "with_cuda")
load("//third_party/unity:batches.bzl", "BATCHED")
load(":library.bzl", "starling_library", "starling_test")

def _starling(label):
    """Returns `label` of this repository, spelt so that it works in any workspace."""
    return str(Label(label))

_ABSL = _starling("//third_party/absl")

def plugin_library(
        name,
        interface,
        srcs = None,
        proto = None,
        proto_deps = [],
        hdrs = [],
        deps = [],
        test_deps = [],
        test_main = None,
        cuda_srcs = [],
        tags = [],
        **kwargs):
    """Declares the plug-in `name`.

    Args:
      name: the registered name, which is also the folder's.
      interface: the cc_library with the interface that it implements.
      srcs: replaces [<name>.cc]. One of the files registers the plug-in.
      proto: replaces <name>.proto, the file with its config message, which may import
        core/config/options.proto, core/config/plugin_ref.proto and google/protobuf/any.proto. Use ""
        for a plug-in that has nothing to configure.
      proto_deps: proto_libraries of other files that it imports.
      hdrs: headers for its own test. No other plug-in may include them.
      deps: other libraries that the sources include, apart from Abseil.
      test_deps: other libraries that <name>_test.cc includes.
      test_main: replaces GoogleTest's main, for tests that must prepare the process first.
      cuda_srcs: .cu files with its kernels for the device, which --config=cuda adds. They see the
        headers among `srcs`.
      tags: for the library and the test. "torch" says that they include LibTorch's headers. They are
        then compiled with the options that these need, and left out under sanitizers.
      **kwargs: passed on to cc_library.
    """
    proto = name + ".proto" if proto == None else proto
    srcs = srcs or [name + ".cc"]
    protos = []
    if proto:
        native.proto_library(
            name = name + "_proto",
            srcs = [proto],
            tags = tags,
            visibility = ["//visibility:public"],
            deps = [
                _starling("//core/config:options_proto"),
                _starling("//core/config:plugin_ref_proto"),
                _starling("//third_party/protobuf:any_proto"),
            ] + proto_deps,
        )
        native.cc_proto_library(
            name = name + "_cc_proto",
            tags = tags + [BATCHED],
            visibility = ["//visibility:public"],
            deps = [":" + name + "_proto"],
        )
        protos = [":" + name + "_cc_proto"]

    cuda = []
    if cuda_srcs:
        cuda_library(
            name = name + "_cuda",
            srcs = cuda_srcs,
            hdrs = [source for source in srcs if source.endswith(".h")],
            alwayslink = True,
            tags = tags,
            visibility = ["//visibility:public"],
            deps = deps + [_ABSL, _starling("//core/device/cuda:launch")],
        )
        cuda = with_cuda([":" + name + "_cuda"])

    starling_library(
        name = name,
        srcs = srcs,
        hdrs = hdrs,
        # Nobody refers to a plug-in by symbol. Without this, the linker would drop it silently.
        alwayslink = True,
        # bazel query 'attr(tags, starling_plugin, //...)' lists all plug-ins.
        tags = tags + ["starling_plugin"],
        visibility = ["//visibility:public"],
        deps = [interface, _starling("//core:registry")] + protos + deps + cuda,
        **kwargs
    )
    starling_test(
        name = name + "_test",
        main = test_main or _starling("//third_party/gtest:gtest_main"),
        tags = tags,
        deps = [":" + name] + test_deps,
    )

"""starling_shared_library: a part of Starling as a shared library that a Python process loads."""

load("//third_party/unity:link.bzl", "from_batches")

def _is_compiled_here(library):
    return library.static_library != None or library.pic_static_library != None

def _whole(ctx, library):
    """Returns `library` in a form of which the linker takes every object."""
    if library.alwayslink or not _is_compiled_here(library):
        return library
    toolchain = ctx.attr._cc_toolchain[cc_common.CcToolchainInfo]
    return cc_common.create_library_to_link(
        actions = ctx.actions,
        alwayslink = True,
        cc_toolchain = toolchain,
        feature_configuration = cc_common.configure_features(ctx = ctx, cc_toolchain = toolchain),
        pic_static_library = library.pic_static_library,
        static_library = library.static_library,
    )

def _inputs_of(targets):
    merged = cc_common.merge_cc_infos(cc_infos = [target[CcInfo] for target in targets])
    return merged.linking_context.linker_inputs.to_list()

def _linker_inputs_impl(ctx):
    in_base = {input.owner: True for input in _inputs_of(ctx.attr.base)}
    inputs = []
    for input in _inputs_of(ctx.attr.deps):
        libraries = list(input.libraries)
        if input.owner in in_base:
            libraries = [library for library in libraries if not _is_compiled_here(library)]
        elif ctx.attr.whole:
            libraries = [_whole(ctx, library) for library in libraries]

        # The process that loads the library is a Python already, which may have no libpython.
        flags = [flag for flag in input.user_link_flags if "libpython" not in flag]
        if libraries != list(input.libraries) or flags != list(input.user_link_flags):
            input = cc_common.create_linker_input(
                owner = input.owner,
                additional_inputs = depset(input.additional_inputs),
                libraries = depset(libraries),
                user_link_flags = depset(flags),
            )
        inputs.append(input)
    context = cc_common.create_linking_context(linker_inputs = depset(inputs, order = "topological"))
    return [CcInfo(linking_context = context)]

_linker_inputs = rule(
    implementation = _linker_inputs_impl,
    attrs = {
        "base": attr.label_list(providers = [CcInfo]),
        "deps": attr.label_list(providers = [CcInfo]),
        "whole": attr.bool(),
        "_cc_toolchain": attr.label(default = "@bazel_tools//tools/cpp:current_cc_toolchain"),
    },
    fragments = ["cpp"],
)

def starling_shared_library(name, deps, base = None, linkopts = [], **kwargs):
    """Links `deps` into the shared library `name`.

    Args:
      name: of the target and its file.
      deps: what the library holds.
      base: another such library of this package. What it holds is left out and taken from it, so
        that a process has one copy of every registry and protobuf message. A library without a base
        holds every object of `deps`, because others may need what it does not call itself.
      linkopts: more options for the linker.
      **kwargs: passed on to cc_binary.
    """
    native.cc_library(name = name + "_deps", tags = kwargs.get("tags", []), deps = deps)
    base_deps = [base + "_deps"] if base else []
    _linker_inputs(
        name = name + "_inputs",
        base = base_deps,
        tags = kwargs.get("tags", []),
        whole = not base,
        deps = [name + "_deps"],
    )
    native.cc_binary(
        name = name,
        srcs = [base] if base else [],
        linkopts = ["-Wl,-soname," + name, "-Wl,-Bsymbolic-functions"] + linkopts,
        linkshared = True,
        deps = from_batches(name, [name + "_inputs"], kwargs, base = base_deps, whole = not base),
        **kwargs
    )

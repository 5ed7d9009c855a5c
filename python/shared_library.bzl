"""starling_shared_library: Starling's code as a shared library that a Python process loads."""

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

def whole_archive(ctx, input, is_held = True):
    """Returns a linker input for a shared library.

    Args:
      ctx: of a rule with the attribute _cc_toolchain.
      input: a LinkerInput.
      is_held: whether the library holds all of its objects. Otherwise it holds none.
    """
    libraries = [_whole(ctx, library) for library in input.libraries if is_held or not _is_compiled_here(library)]

    # The process that loads the library is a Python already, which may have no libpython.
    flags = [flag for flag in input.user_link_flags if "libpython" not in flag]
    if libraries == list(input.libraries) and flags == list(input.user_link_flags):
        return input
    return cc_common.create_linker_input(
        # Under the library's own label, from_batches would put its objects back.
        owner = input.owner if is_held else ctx.label,
        additional_inputs = depset(input.additional_inputs),
        libraries = depset(libraries),
        user_link_flags = depset(flags),
    )

def _linker_inputs_impl(ctx):
    inputs = [whole_archive(ctx, input) for input in ctx.attr.library[CcInfo].linking_context.linker_inputs.to_list()]
    context = cc_common.create_linking_context(linker_inputs = depset(inputs, order = "topological"))
    return [CcInfo(linking_context = context)]

_linker_inputs = rule(
    implementation = _linker_inputs_impl,
    attrs = {
        "library": attr.label(providers = [CcInfo]),
        "_cc_toolchain": attr.label(default = "@bazel_tools//tools/cpp:current_cc_toolchain"),
    },
    fragments = ["cpp"],
)

def starling_shared_library(name, deps, **kwargs):
    """Links every object of `deps` into the shared library `name`.

    Args:
      name: of the target and its file. <name>_deps is a cc_library of `deps`.
      deps: what the library holds.
      **kwargs: passed on to cc_binary.
    """
    native.cc_library(name = name + "_deps", tags = kwargs.get("tags", []), deps = deps)
    _linker_inputs(name = name + "_inputs", library = name + "_deps", tags = kwargs.get("tags", []))
    native.cc_binary(
        name = name,
        linkopts = ["-Wl,-soname," + name, "-Wl,-Bsymbolic-functions"],
        linkshared = True,
        deps = from_batches(name, [name + "_inputs"], kwargs, whole = True),
        **kwargs
    )

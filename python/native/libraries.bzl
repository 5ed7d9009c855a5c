"""Divides the program into the shared libraries of a pip installation, by what its code depends on.

    core     the engine of the own loop
    engine   its bindings: the module starling._engine, once for each version of Python
    program  the rest of the command, with its `main`
    python   what the command needs of pybind11 beyond the engine, once for each version of Python
    torch    the optional part with all that depends on LibTorch
    sim      the optional part with all that depends on SimGrid
    cuda     the optional part with all that calls CUDA or NCCL itself (--config=cuda)

None is linked against another, so a part builds without the base. tools/wheel connects them.
"""

load("//python:shared_library.bzl", "whole_archive")
load("//third_party/unity:link.bzl", "from_batches")

_CodeInfo = provider(doc = "The libraries that a target consists of.", fields = ["libraries", "uses"])

def _uses(label):
    if label.package == "third_party/simgrid":
        return ["simgrid"]
    return [label.workspace_name] if label.workspace_name in ["libtorch", "pybind11"] else []

def _part(uses, deps):
    if [dep for dep in deps if dep.label.package == "third_party/cuda"]:
        return "cuda"
    return "torch" if "libtorch" in uses else "sim" if "simgrid" in uses else None

def _code_impl(target, ctx):
    deps = [dep for dep in getattr(ctx.rule.attr, "deps", []) if _CodeInfo in dep]
    uses, libraries = {name: True for name in _uses(target.label)}, {}
    for dep in deps:
        uses.update(dep[_CodeInfo].uses)
        libraries.update(dep[_CodeInfo].libraries)
    if ctx.rule.kind == "cc_library":
        is_plugin = "starling_plugin" in ctx.rule.attr.tags
        libraries[target.label] = struct(
            cc = target[CcInfo],
            is_stamped = getattr(ctx.rule.attr, "linkstamp", None) != None,
            part = _part(uses, deps),
            plugin_sources = ctx.rule.files.srcs if is_plugin else [],
            protos = [dep[CcInfo] for dep in deps if dep.label.name.endswith("_cc_proto")],
            uses_python = "pybind11" in uses,
        )
    return [_CodeInfo(libraries = libraries, uses = uses)]

_code = aspect(implementation = _code_impl, attr_aspects = ["deps"])

def _inputs(cc):
    return cc.linking_context.linker_inputs.to_list()

def _place(library, in_engine):
    """Returns the name of the shared library that holds `library`, which is None for a message."""
    if library and library.part:
        return library.part
    if library and library.uses_python:
        return "engine" if in_engine else "python"
    return "core" if in_engine else "program"

def _members_impl(ctx):
    libraries = ctx.attr.program[_CodeInfo].libraries
    in_engine = {input.owner: True for input in _inputs(ctx.attr.engine[CcInfo])}
    own, needed = {}, {}
    inputs = _inputs(ctx.attr.program[CcInfo])
    for input in inputs:
        library = libraries.get(input.owner)
        is_compiled = [file for file in input.libraries if file.static_library or file.pic_static_library]
        if is_compiled and _place(library, input.owner in in_engine) == ctx.attr.place:
            own[input.owner] = library
            needed.update({other.owner: True for other in (_inputs(library.cc) if library else [input])})
    kept = []
    for input in inputs:
        if own.get(input.owner) and own[input.owner].is_stamped:
            kept.append(input)  # A copy would lose the linkstamp.
        elif input.owner in needed:
            kept.append(whole_archive(ctx, input, input.owner in own))
    context = cc_common.create_linking_context(linker_inputs = depset(kept, order = "topological"))
    return [CcInfo(linking_context = context)]

_members = rule(
    implementation = _members_impl,
    attrs = {
        "engine": attr.label(providers = [CcInfo]),
        "place": attr.string(),
        "program": attr.label(aspects = [_code], providers = [CcInfo]),
        "_cc_toolchain": attr.label(default = "@bazel_tools//tools/cpp:current_cc_toolchain"),
    },
    fragments = ["cpp"],
)

def native_library(place, program, engine, stamp = 0, **kwargs):
    """Links libstarling_<place>.so.

    Args:
      place: one of the names above.
      program: a cc_library with everything.
      engine: a cc_library with what `import starling` needs of it.
      stamp: as for cc_binary.
      **kwargs: for all targets.
    """
    name = "libstarling_%s.so" % place
    _members(name = place + "_members", engine = engine, place = place, program = program, **kwargs)
    native.cc_binary(
        name = name,
        linkopts = ["-Wl,-soname," + name, "-Wl,-Bsymbolic-functions"],
        linkshared = True,
        stamp = stamp,
        deps = from_batches(name, [place + "_members"], kwargs, whole = True),
        **kwargs
    )

# Prints the registrations of a source as declarations (declare_plugin.h).
_DECLARE = """sed -n '/^STARLING_REGISTER_PLUGIN(/{:more;/);$/!{N;bmore};s/REGISTER_PLUGIN(/DECLARE_PLUGIN("%s", /;p}' %s"""

def _plugin_declarations_impl(ctx):
    plugins = [(source, "cuda") for source in ctx.files.cuda_srcs]
    protos = []
    for library in ctx.attr.program[_CodeInfo].libraries.values():
        if library.part in ["sim", "torch"] and library.plugin_sources:
            plugins += [(source, library.part) for source in library.plugin_sources]
            protos += library.protos
    headers = ["python/native/declare_plugin.h"] + ctx.attr.interfaces
    lines = ["echo '#include \"%s\"'" % header for header in headers]
    lines += ["sed -n '/^#include .*\\.pb\\.h\"/p' " + source.path for source, _ in plugins]
    lines += ["echo 'namespace starling {'"] + [_DECLARE % (part, source.path) for source, part in plugins]
    output = ctx.actions.declare_file(ctx.label.name + ".cc")
    ctx.actions.run_shell(
        command = "set -e; {\n%s\necho '}'\n} > %s" % ("\n".join(lines), output.path),
        inputs = [source for source, _ in plugins],
        outputs = [output],
        use_default_shell_env = True,
    )
    return [DefaultInfo(files = depset([output])), cc_common.merge_cc_infos(cc_infos = protos)]

plugin_declarations = rule(
    doc = "Writes <name>.cc, which declares the plug-ins of the parts. As a dependency it brings their messages.",
    implementation = _plugin_declarations_impl,
    attrs = {
        "cuda_srcs": attr.label_list(allow_files = True, doc = "Plug-ins that only --config=cuda compiles."),
        "interfaces": attr.string_list(doc = "The headers of the plug-ins' kinds."),
        "program": attr.label(aspects = [_code]),
    },
)

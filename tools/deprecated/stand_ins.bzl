"""Generates the stand-ins of deprecated labels, and the files that forward to moved ones."""

load(":labels.bzl", "LABELS", "stand_in")
load(":table.bzl", "ALSO_LINKED", "HEADERS", "TEST_LIBRARIES")

def _write_files_impl(ctx):
    files = []
    for path, text in ctx.attr.texts.items():
        files.append(ctx.actions.declare_file(path))
        ctx.actions.write(files[-1], text)
    return [DefaultInfo(files = depset(files))]

_write_files = rule(implementation = _write_files_impl, attrs = {"texts": attr.string_dict()})

def _stem(label, suffix):
    """//optim:warmup_proto -> optim/warmup"""
    return label[2:-len(suffix)].replace(":", "/")

def _headers(name, hdrs):
    moved = dict(HEADERS)
    for old, new in LABELS.items():
        if old.endswith("_cc_proto"):
            moved[_stem(old, "_cc_proto") + ".pb.h"] = _stem(new, "_cc_proto") + ".pb.h"

    # No include guards: Highway includes a -inl.h once per instruction set.
    _write_files(
        name = name + "_files",
        texts = {"include/" + old: '#include "%s"\n' % new for old, new in moved.items()},
    )

    # No deps: the label that exported a header brings the header that it forwards to.
    native.cc_library(name = name, hdrs = hdrs + [name + "_files"], includes = ["include"])

def _proto(old, new, **kwargs):
    text = 'syntax = "proto3";\nimport public "%s.proto";\n' % _stem(new, "_proto")
    _write_files(
        name = stand_in(old) + "_file",
        tags = ["manual"],
        texts = {"protos/%s.proto" % _stem(old, "_proto"): text},
    )
    native.proto_library(
        srcs = [stand_in(old) + "_file"],
        strip_import_prefix = "protos",
        deps = [new],
        **kwargs
    )

def stand_ins(name, hdrs):
    """Declares a stand-in for every deprecated label.

    Args:
      name: of the library with all forwarding headers.
      hdrs: the written headers that some of them forward to.
    """
    _headers(name, hdrs)
    for old, new in LABELS.items():
        advice = "it is internal now" if old == new else "use @starling" + new
        common = {
            "name": stand_in(old),
            "deprecation": "@starling%s is a label of release 4f9cbba; %s (docs/upgrade.md)" % (old, advice),
            "tags": ["manual"],
        }
        if old.endswith("_proto") and not old.endswith("_cc_proto"):
            _proto(old, new, **common)
        else:
            native.cc_library(
                defines = ["STARLING_REPAIR_RETURNS_STATUS"] if old == "//topology:repair" else [],
                testonly = old in TEST_LIBRARIES,
                deps = [new, name] + ALSO_LINKED.get(old, []),
                **common
            )

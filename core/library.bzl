"""starling_library, starling_test and starling_proto declare C++ targets with our usual attributes.

    load("//core:library.bzl", "starling_library", "starling_test")     # elsewhere: @starling//core:...

    starling_library(          # from mixer.cc and mixer.h
        name = "mixer",
        deps = ["//core:status"],
    )

    starling_test(             # a small GoogleTest from mixer_test.cc
        name = "mixer_test",
        deps = [":mixer"],
    )

All other attributes are those of cc_library, cc_test and proto_library. The tag "torch" marks a target
that includes LibTorch's headers. It is compiled with the options that these need, and left out under
sanitizers.

In Starling's own workspace, Clang compiles tests and conformance suites if it is installed
(third_party/clang). The tests of a top-level directory are one program, which links the libraries from unity
batches (third_party/unity). In other workspaces, everything is compiled file by file by the usual
toolchain, and each test is a cc_test.
"""

load("//third_party/clang:objects.bzl", "CLANG_COMPILES_TESTS", "clang_objects")
load("//third_party/torch:torch.bzl", "TORCH_COPTS")
load("//third_party/unity:batches.bzl", "BATCHED")
load("//third_party/unity:link.bzl", "from_batches")
load("//third_party/unity:test_list.bzl", "CC_TESTS")
load("//third_party/unity:test_programs.bzl", "chosen_cases_test", "is_listed", "program_of", "test_source", "test_units")

_ABSL = str(Label("//third_party/absl"))
_GTEST_MAIN = str(Label("//third_party/gtest:gtest_main"))

# Attributes of cc_test and cc_library that have no effect on how the target's own files compile.
_NOT_FOR_COMPILING = [
    "alwayslink",
    "args",
    "data",
    "env",
    "flaky",
    "shard_count",
    "size",
    "target_compatible_with",
    "testonly",
    "timeout",
    "visibility",
]

# The attributes that a library in a unity batch may have.
_FIT_FOR_BATCHES = ["alwayslink", "copts", "data", "linkopts", "target_compatible_with", "visibility"]

def starling_library(name, srcs = None, hdrs = None, deps = [], tags = [], batched = True, **kwargs):
    """Declares a cc_library from <name>.cc and <name>.h.

    Args:
      name: of the target.
      srcs: replaces [<name>.cc]. Use [] if there is only a header.
      hdrs: replaces [<name>.h]. Use [] if nobody includes a header of it.
      deps: what the files include, apart from Abseil.
      tags: Bazel's tags. "torch" is explained above.
      batched: whether a unity batch may hold it.
      **kwargs: passed on to cc_library.
    """
    srcs = [name + ".cc"] if srcs == None else srcs
    hdrs = [name + ".h"] if hdrs == None else hdrs
    if _holds_test_cases(deps, kwargs) and srcs and _clang_compiles(srcs + hdrs, kwargs):
        objects = _clang_objects(name, srcs + hdrs, deps + [_ABSL], tags, kwargs)
        native.cc_library(
            name = name,
            srcs = objects + [file for file in srcs if file.endswith(".h")],
            hdrs = hdrs,
            tags = tags,
            deps = deps + [_ABSL],
            **kwargs
        )
        return

    # LibTorch's headers would bring its own CHECK into folders that do not link it.
    includes_torch = "torch" in tags and not native.package_name().startswith(("core/", "data/"))
    header = "torch" if includes_torch else "library"
    batched = batched and all([attribute in _FIT_FOR_BATCHES for attribute in kwargs])
    native.cc_library(
        name = name,
        srcs = srcs,
        hdrs = hdrs,
        copts = kwargs.pop("copts", []) + _copts(header, tags),
        tags = tags + ([BATCHED] if batched else []),
        deps = deps + _common_deps(header),
        **kwargs
    )

def starling_test(name, srcs = None, size = "small", main = _GTEST_MAIN, deps = [], tags = [], more_plugins = False, **kwargs):
    """Declares a test from <name>.cc.

    Args:
      name: of the target.
      srcs: replaces [<name>.cc].
      size: the test's size, as Bazel defines it.
      main: the library with the program's main, or None if the test has its own.
      deps: what the test includes, apart from Abseil.
      tags: Bazel's tags. "torch" is explained above.
      more_plugins: whether the test may see plug-ins that it does not name. A test that is a program
        of its own then links their unity batches, so that they need not compile once more.
      **kwargs: passed on to cc_test.
    """
    srcs = srcs or [name + ".cc"]
    program = program_of(name, main, tags, kwargs) if is_listed(name) else None
    if is_listed(name):
        test_source(
            name = name + "_source",
            testonly = True,
            srcs = srcs if program else [],
            program = program,
            tags = ["manual"],
            visibility = ["//tests/programs:__pkg__"],
            deps = deps if program else [],
        )
    if not program:
        _test_binary(native.cc_test, name, srcs, deps + ([main] if main else []), tags, dict(kwargs, size = size), more_plugins = more_plugins)
        return
    _test_binary(native.cc_binary, name + "_alone", srcs, deps + [main], tags + [BATCHED], {"testonly": True})
    chosen_cases_test(
        name = name,
        size = size,
        srcs = srcs,
        program = select({
            "//third_party/unity:enabled": "//tests/programs:" + program,
            "//conditions:default": name + "_alone",
        }),
        tags = tags,
        **kwargs
    )

def starling_test_program(name, main, tags = []):
    """Links the tests that third_party/unity/test_programs.bzl assigns to the program `name`."""
    top = "models" if name == "torch_models" else name
    tags = tags + ["manual"]
    tests = [test + "_source" for test in CC_TESTS if test.startswith(("//%s/" % top, "//%s:" % top))]
    test_units(name = name + "_units", program = name, tags = tags, tests = tests)
    units = [name + "_units"]
    _test_binary(native.cc_binary, name, units, units + [main], tags, {"testonly": True}, is_shared = True)

def _test_binary(rule, name, srcs, deps, tags, kwargs, is_shared = False, more_plugins = False):
    attributes = dict(kwargs, testonly = True)
    more_plugins = more_plugins or is_shared
    if _clang_compiles([] if is_shared else srcs, kwargs):
        deps = deps + [_ABSL]
        objects = _clang_objects(name, srcs, deps, tags, kwargs)
        linked = from_batches(name, deps, attributes, more_plugins = more_plugins, objects = objects)
        rule(name = name, srcs = linked, tags = tags, deps = linked, **kwargs)
        return
    header = None if "torch" in tags else "test"
    rule(
        name = name,
        srcs = srcs,
        # The test's own file is not optimized, which takes a third less time.
        # In a unit, GCC takes the tests' files for headers, and warns of their anonymous namespaces.
        copts = ["-O0"] + (["-Wno-subobject-linkage"] if is_shared else []) + _copts(header, tags),
        tags = tags,
        deps = from_batches(name, deps + _common_deps(header), attributes, more_plugins = more_plugins),
        **kwargs
    )

def starling_proto(name, deps = [], **kwargs):
    """Declares <name>_proto and its C++ twin <name>_cc_proto from <name>.proto.

    Args:
      name: of the file, without its ending.
      deps: proto_libraries of what it imports.
      **kwargs: passed on to both rules.
    """
    native.proto_library(
        name = name + "_proto",
        srcs = [name + ".proto"],
        deps = deps,
        **kwargs
    )
    native.cc_proto_library(
        name = name + "_cc_proto",
        tags = kwargs.pop("tags", []) + [BATCHED],
        deps = [":%s_proto" % name],
        **kwargs
    )

def embedded_texts(name, srcs, header, function, below):
    """Makes <name>.cc, which defines `function` of `header` to return the texts of `srcs`.

    The function returns a `const std::vector<std::pair<const char*, const char*>>&` with the name and
    the text of every file, sorted by name.

    Args:
      name: of the C++ file, without its ending.
      srcs: .textproto files.
      header: the header that declares the function, by its path in the repository.
      function: its name, in namespace starling.
      below: the folder that the names are relative to. They lack the ending ".textproto".
    """
    native.genrule(
        name = name + "_cc",
        srcs = srcs,
        outs = [name + ".cc"],
        cmd = "\n".join([
            "{",
            "echo '#include \"%s\"';" % header,
            "echo 'namespace starling {';",
            "echo 'const std::vector<std::pair<const char*, const char*>>& %s() {';" % function,
            "echo '  static const auto* texts = new std::vector<std::pair<const char*, const char*>>{';",
            "for file in $$(echo $(SRCS) | tr ' ' '\\n' | LC_ALL=C sort); do",
            "  text=$${file%%.textproto}; printf '{\"%%s\", R\"STARLING(' $${text##*%s/};" % below,
            "  cat $$file;",
            "  echo ')STARLING\"},';",
            "done;",
            "echo '};';",
            "echo 'return *texts;';",
            "echo '}';",
            "echo '}  // namespace starling';",
            "} > $@",
        ]),
        visibility = ["//visibility:private"],
    )

# Every file begins with headers that were compiled beforehand (third_party/precompiled), except tests
# that may include LibTorch. -fpch-deps tells Bazel of them, so that an object is made again after one
# has changed.
def _copts(header, tags):
    copts = ["-include", "third_party/precompiled/%s.h" % header, "-fpch-deps"] if header else []

    # Our libraries that only run Python are the same for every LibTorch.
    is_independent = header == "library" and not Label("//third_party:BUILD").workspace_name
    return copts + TORCH_COPTS if "torch" in tags and not is_independent else copts

def _common_deps(header):
    return [_ABSL] + ([str(Label("//third_party/precompiled:" + header))] if header else [])

# A conformance suite is compiled like a test. Other test support stays optimized, because it computes
# the references.
def _holds_test_cases(deps, kwargs):
    return (kwargs.get("testonly") and kwargs.get("alwayslink") and
            type(deps) == "list" and "//third_party/gtest" in deps)

def _clang_compiles(files, kwargs):
    return (CLANG_COMPILES_TESTS and type(files) == "list" and
            all([file.endswith((".cc", ".h")) for file in files]) and
            all([attribute in _NOT_FOR_COMPILING for attribute in kwargs]))

# Returns the `srcs` of a target whose files Clang compiles.
def _clang_objects(name, files, deps, tags, kwargs):
    # Only models/ includes LibTorch; elsewhere the tag means that it is linked.
    torch = "torch" in tags and native.package_name().startswith(("models/", "tests/programs"))
    clang_objects(
        name = name + "_objects",
        testonly = True,
        srcs = files,
        precompiled = "//third_party/clang:" + ("torch" if torch else "test"),
        tags = tags,
        target_compatible_with = kwargs.get("target_compatible_with"),
        visibility = ["//visibility:private"],
        deps = deps,
    )
    return [":%s_objects" % name]

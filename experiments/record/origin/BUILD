load("//core:library.bzl", "starling_library", "starling_test")

package(default_visibility = ["//experiments:__subpackages__", "//tests:__subpackages__"])

starling_library(
    name = "host",
    visibility = ["//:__subpackages__"],
    deps = ["//core/device", "//core/files:file_io", "//third_party/glog"],
)

starling_test(name = "host_test", deps = [":host"])

# Reads what third_party/bazel/workspace_status.sh printed; only these stable keys, so that the
# file, and with it every program, stays the same until the next commit.
genrule(
    name = "build_stamp_cc",
    outs = ["build_stamp.cc"],
    cmd = """
commit=$$(sed -n 's/^STABLE_GIT_COMMIT \\([0-9a-f]*\\)$$/\\1/p' bazel-out/stable-status.txt)
dirty=$$(sed -n 's/^STABLE_GIT_DIRTY 1$$/true/p' bazel-out/stable-status.txt)
cat > $@ << EOF
#include "experiments/record/origin/build_stamp.h"

namespace starling {

std::string BuildCommit() { return "$$commit"; }
bool BuildIsDirty() { return $${dirty:-false}; }

}  // namespace starling
EOF
""",
    stamp = 1,
    visibility = ["//visibility:private"],
)

starling_library(
    name = "build_stamp",
    srcs = ["build_patch.cc", "build_stamp.cc"],
    linkstamp = "build_patch_stamp.cc",
    visibility = ["//:__subpackages__"],
)

starling_test(name = "build_stamp_test", deps = [":build_stamp"])

starling_library(
    name = "manifest",
    visibility = ["//:__subpackages__"],
    deps = [
        ":host",
        "//core:version",
        "//core/files:json",
        "//experiments/plan/identity:fingerprints",
        "//experiments/plan/migration:format",
        "//experiments/plan/migration:format_version",
        "//experiments/record:fingerprint_fields",
        "//third_party/protobuf",
    ],
)

starling_test(name = "manifest_test", deps = [":host", ":manifest", "//core/files:json"])

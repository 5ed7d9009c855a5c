load(":stand_ins.bzl", "stand_ins")

package(default_visibility = ["//visibility:public"])

# What plug-ins written for release 4f9cbba depend on; table.bzl lists it.
stand_ins(
    name = "headers",
    hdrs = [
        "launch_environment.h",
        "model_conformance.h",
    ],
)

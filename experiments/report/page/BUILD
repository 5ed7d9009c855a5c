load("//core:library.bzl", "starling_library")

package(default_visibility = ["//experiments:__subpackages__", "//tests:__subpackages__"])

starling_library(
    name = "network",
    deps = [
        "//core:registry",
        "//core/files:json",
        "//experiments/plan:experiment_cc_proto",
        "//experiments/plan/pipeline:stages",
        "//experiments/record:run_record",
        "//topology",
        "//topology/analysis:describe",
    ],
)

starling_library(
    name = "page",
    deps = [
        ":network",
        ":page_parts",
        "//comm:communicator",
        "//core/files:json",
        "//experiments/output:combination_label",
        "//experiments/output:statistics",
        "//experiments/output:svg",
        "//experiments/record:metric_names",
        "//experiments/report:analysis",
        "//experiments/report:curve_figures",
        "//experiments/report:report_input",
        "//experiments/report:tuning_figures",
    ],
)

# In the order in which the browser runs them.
PAGE_SCRIPTS = [
    "base.js",
    "drawing.js",
    "curves.js",
    "network.js",
    "tables.js",
    "tuning.js",
    "main.js",
]

# Each file of the page as a string of C++.
genrule(
    name = "page_parts_cc",
    srcs = PAGE_SCRIPTS + ["page.css", "page.html"],
    outs = ["page_parts.cc"],
    cmd = "\n".join([
        "part() {",
        "  name=$$1 && shift",
        "  echo \"const char $$name[] = R\\\"STARLING(\" && cat \"$$@\" && echo ')STARLING\";'",
        "}",
        "{",
        "  echo '#include \"experiments/report/page/page_parts.h\"'",
        "  echo 'namespace starling {'",
        "  part kPageHtml $(location page.html)",
        "  part kPageStyle $(location page.css)",
        "  part kPageScript %s" % " ".join(["$(location %s)" % script for script in PAGE_SCRIPTS]),
        "  echo '}  // namespace starling'",
        "} > $@",
    ]),
)

starling_library(name = "page_parts")

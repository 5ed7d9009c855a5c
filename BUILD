# The packages live in the folders; here stands only what a user names.
exports_files(["CITATION.cff", "LICENSE", "README.md", "bazelw", "pyproject.toml", "starling", ".bazelversion"])

filegroup(
    name = "ci_scripts",
    srcs = glob([".ci/*"], exclude = [".ci/passed.txt"]),
    visibility = ["//tools/checks:__pkg__"],
)

# One archive that runs on any x86-64 Linux:  ./bazelw run //:bundle
alias(
    name = "bundle",
    actual = "//tools/bundle",
)

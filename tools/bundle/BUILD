# One archive that runs anywhere:  ./bazelw run //:bundle
package(default_visibility = ["//:__pkg__"])

# What a program needs of the machine that it was built on.
py_library(name = "library", srcs = ["bundle.py"], visibility = ["//tests/gpu:__pkg__"])

py_binary(
    name = "bundle",
    srcs = ["bundle.py"],
    args = ["--program=$(rootpath //experiments:starling)", "--licence=$(rootpath //:LICENSE)"],
    data = ["//:LICENSE", "//experiments:starling"],
    tags = ["torch"],
)

# Changes the root folder: outside the sandbox. Packs half a gigabyte, uncompressed.
py_test(
    name = "bundle_test",
    srcs = ["bundle_test.py"],
    data = ["//:LICENSE", "//experiments:starling", "bundle.py"],
    tags = ["no-sandbox", "torch"],
)

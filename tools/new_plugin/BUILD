# New plug-ins:  ./bazelw run //tools:new_plugin -- algorithm late_gossip
py_binary(
    name = "new_plugin",
    srcs = ["new_plugin.py"],
    data = ["experiment.textproto"] + glob(["*/*"]),
    visibility = ["//tools:__pkg__"],
    deps = ["//tools:update_plugins"],
)

# It reads the whole tree, whose digest is therefore its input.
py_test(
    name = "new_plugin_test",
    size = "small",
    srcs = ["new_plugin_test.py"],
    env_inherit = ["STARLING_SOURCE_DIGEST"],
    tags = ["no-sandbox"],
    deps = [":new_plugin"],
)

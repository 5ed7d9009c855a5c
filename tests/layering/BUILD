# Who may include whom; see rules.py, and query.sh for the same on Bazel's graph.
py_library(name = "rules", srcs = ["rules.py"])

py_library(name = "engine", srcs = ["engine.py"], deps = [":rules"])

py_test(name = "rules_test", size = "small", srcs = ["rules_test.py"], deps = [":engine", ":rules"])

py_library(name = "public", srcs = ["public.py"], deps = [":rules"])

py_test(name = "public_test", size = "small", srcs = ["public_test.py"], deps = [":public", ":rules"])

py_library(name = "type_names", srcs = ["type_names.py"], deps = [":rules"])

py_test(
    name = "type_names_test",
    size = "small",
    srcs = ["type_names_test.py"],
    deps = [":rules", ":type_names"],
)

py_library(name = "history", srcs = ["history.py"], deps = [":rules"])

py_test(name = "history_test", size = "small", srcs = ["history_test.py"], deps = [":history", ":rules"])

py_library(name = "python_package", srcs = ["python_package.py"])

py_test(
    name = "python_package_test",
    size = "small",
    srcs = ["python_package_test.py"],
    deps = [":python_package", ":rules"],
)

# It reads the whole tree, whose digest is therefore its input.
py_test(
    name = "layering_test",
    size = "small",
    srcs = ["layering_test.py"],
    env_inherit = ["STARLING_SOURCE_DIGEST"],
    tags = ["no-sandbox"],
    deps = [":engine", ":history", ":public", ":python_package", ":rules", ":type_names"],
)

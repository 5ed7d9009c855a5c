load("//core:library.bzl", "starling_library", "starling_proto", "starling_test")

package(default_visibility = ["//experiments:__subpackages__", "//tests:__subpackages__"])

starling_library(
    name = "hang_report",
    deps = [
        ":run_message_cc_proto",
        "//comm:communicator",
        "//comm/processes:lost_lead",
        "//comm/processes:process_group",
    ],
)

starling_test(
    name = "hang_report_test",
    deps = [":hang_report", "//comm/processes:control_channel", "//core:clock", "//core:status"],
)

starling_library(
    name = "monitor",
    deps = [
        ":hang_report",
        ":method_log",
        ":outcome",
        ":progress",
        ":recent_steps",
        ":run_clock",
        ":run_message_cc_proto",
        ":step_report",
        ":stop_agreement",
        "//comm:communicator",
        "//comm:compute_slots",
        "//comm/processes:process_group",
        "//core:clock",
        "//core:state",
        "//core:status",
        "//experiments/plan",
        "//experiments/plan/pace:position",
        "//experiments/record:digest_trail",
        "//experiments/record:lap_log",
        "//experiments/record:metric_names",
        "//experiments/record:metrics",
        "//experiments/record:own_models",
        "//experiments/record:run_result",
        "//experiments/record:target",
        "//optim:round_conditions",
    ],
)

starling_test(
    name = "monitor_test",
    deps = [
        ":monitor",
        "//comm:compute_slots",
        "//core:state_tensors",
        "//core:status",
        "//core/files:test_files",
        "//experiments/record:digest_trail",
    ],
)

starling_library(
    name = "outcome",
    deps = [
        ":step_report",
        ":stop_agreement",
        ":time_ledger",
        "//core:buffer",
        "//core:state",
        "//core:status",
        "//experiments/record:run_result",
    ],
)

starling_test(name = "outcome_test", deps = [":outcome", "//core:state_tensors", "//core:status"])

starling_library(
    name = "overhead_meter",
    deps = [":monitor", ":socket_bytes", "//comm:communicator", "//experiments/record:run_result"],
)

starling_library(name = "socket_bytes")

starling_library(
    name = "progress",
    deps = ["//core:clock", "//core:events", "//data:dataset", "//experiments/record:run_result"],
)

starling_test(name = "progress_test", deps = [":progress", "//experiments/record:run_result"])

starling_library(
    name = "recent_steps",
    deps = ["//comm:communicator", "//core:buffer", "//core:state", "//core:status"],
)

starling_test(name = "recent_steps_test", deps = [":recent_steps"])

starling_library(
    name = "run_clock",
    deps = ["//core:buffer", "//core:clock", "//core:state", "//core:status"],
)

starling_test(
    name = "run_clock_test",
    deps = [":run_clock", "//core:state_tensors", "//core:status"],
)

starling_library(
    name = "step_report",
    deps = [":run_message_cc_proto", "//experiments/record:reported_step"],
)

starling_test(name = "step_report_test", deps = [":step_report"])

starling_library(
    name = "stop_agreement",
    deps = [":run_message_cc_proto", "//comm/processes:process_group"],
)

starling_test(
    name = "stop_agreement_test",
    deps = [":stop_agreement", "//comm/processes:control_channel", "//core:status"],
)

starling_library(
    name = "time_ledger",
    deps = [
        "//comm:communicator",
        "//core:quantiles",
        "//core:state",
        "//core:status",
        "//experiments/record:run_result",
    ],
)

starling_test(name = "time_ledger_test", deps = [":time_ledger"])

starling_proto(name = "run_message")

starling_library(
    name = "method_log",
    deps = [
        ":step_report",
        "//core:state",
        "//core:status",
        "//experiments/record:logged_values",
        "//experiments/record:metric_names",
        "//experiments/record:metrics",
    ],
)

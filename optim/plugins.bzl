"""The plug-ins of this folder; written by `./bazelw run //tools:update_plugins`."""

ALGORITHM_PLUGINS = [
    "//optim/algorithms/ad_psgd",
    "//optim/algorithms/allreduce",
    "//optim/algorithms/consensus_control",
    "//optim/algorithms/d2",
    "//optim/algorithms/diloco",
    "//optim/algorithms/dssfn",
    "//optim/algorithms/gossip",
    "//optim/algorithms/gradient_tracking",
    "//optim/algorithms/ist",
    "//optim/algorithms/powersgd",
    "//optim/algorithms/qg_dsgdm",
    "//optim/algorithms/sgp",
    "//optim/algorithms/slowmo",
]

OPTIMIZER_PLUGINS = [
    "//optim/optimizers/accum_adam",
    "//optim/optimizers/adam",
    "//optim/optimizers/muon",
    "//optim/optimizers/sgd",
    "//optim/optimizers/sign_sgd",
]

SCHEDULE_PLUGINS = [
    "//optim/schedules/constant",
    "//optim/schedules/cosine",
    "//optim/schedules/inverse_sqrt",
    "//optim/schedules/linear_wsd",
    "//optim/schedules/step",
]

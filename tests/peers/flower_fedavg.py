"""FedAvg of tiny_nets.mlp in Flower's simulation, for many_workers.py."""

import functools
import os
import statistics
import time

import torch
from torch.nn import functional

from tests.peers import one_process, tiny_nets

# Flower and Ray would report to their makers.
os.environ.update(FLWR_TELEMETRY_ENABLED="0", FLWR_DISABLE_UPDATE_CHECK="1")
os.environ.update(RAY_USAGE_STATS_ENABLED="0")

ROUNDS = 4  # The first one starts Ray's processes, and does not count.


@functools.cache
def _client():
    """Returns what each of Ray's processes makes once."""
    torch.set_num_threads(1)
    return tiny_nets.mlp(), *tiny_nets.noise(16384).tensors


def train(state, steps):
    net, images, labels = _client()
    net.load_state_dict(state)
    for rows in torch.randint(len(labels), (steps, one_process.BATCH)):
        net.zero_grad()
        functional.cross_entropy(net(images[rows]), labels[rows]).backward()
        for parameter in net.parameters():
            parameter.data.sub_(parameter.grad, alpha=one_process.LR)
    return net.state_dict()


def seconds_per_round(workers, local_steps, cores):
    from flwr.app import ArrayRecord, Message, MetricRecord, RecordDict
    from flwr.clientapp import ClientApp
    from flwr.serverapp import ServerApp
    from flwr.serverapp.strategy import FedAvg
    from flwr.simulation import run_simulation

    client, server, ends = ClientApp(), ServerApp(), []

    @client.train()
    def _train(message, context):
        state = train(message.content["arrays"].to_torch_state_dict(), local_steps)
        reply = {"arrays": ArrayRecord(state), "metrics": MetricRecord({"num-examples": 1})}
        return Message(RecordDict(reply), reply_to=message)

    @server.main()
    def _serve(grid, context):
        FedAvg(fraction_evaluate=0, min_train_nodes=workers, min_available_nodes=workers).start(
            grid,
            ArrayRecord(tiny_nets.mlp().state_dict()),
            ROUNDS,
            evaluate_fn=lambda *_: ends.append(time.monotonic()),
        )

    ray = {"num_cpus": cores, "_node_ip_address": "127.0.0.1"}
    resources = {"num_cpus": 1, "num_gpus": 0.0}
    run_simulation(
        server, client, workers, backend_config={"init_args": ray, "client_resources": resources}
    )
    return statistics.median(end - start for start, end in zip(ends[1:-1], ends[2:], strict=True))

"""What compare.py measures of PyTorch. Prints each loop's name, ms per step and last loss as JSON.

    torch_worker.py alone                one process, without a library
    torch_worker.py hosts PACKAGE        one of the processes that mpirun starts on emulated hosts;
                                         PACKAGE is the folder of `starling`, unless it is installed
    ... PACKAGE backwards                runs the loops in the opposite order
"""

import json
import os
import socket
import statistics
import sys
import threading
import time

import torch
import torch.distributed as dist

HERE = os.path.dirname(os.path.realpath(__file__))
sys.path.insert(0, os.path.join(os.path.dirname(HERE), "gpu"))
from ddp_benchmark import HAS_DECENT_DP, Gpt, ResNet, steps_of  # noqa: E402

# What compare.py has Starling train. peers_test.py holds both to the same numbers of parameters.
NETS = {
    "gpt": lambda: Gpt(vocabulary=256, context=128, width=128, heads=4, layers=8, batch=4),
    "resnet": lambda: ResNet(stages=(1, 1, 1), width=48, classes=10, side=64, batch=8),
}
# Each loop's kind for steps_of, and the options of its wrapper. The peers' default bucket would hold
# a whole net of this size, so they also run with small buckets, which overlap with the backward pass.
LOOPS = {
    "plain": ("plain", {}),
    "sockets": ("plain", {}),
    "DDP": ("DDP", {}),
    "DDP, tuned": ("DDP", {"bucket_cap_mb": 1, "gradient_as_bucket_view": True}),
    "allreduce in a script": ("Starling", {"method": {"algorithm": "allreduce"}}),
    "Decent-DP": ("Decent-DP", {}),
    "Decent-DP, tuned": ("Decent-DP", {"bucket_size_in_mb": 1}),
    "gossip in a script": ("Starling", {"method": {"algorithm": "gossip", "topology": "complete"}}),
}
WARM_UP, COUNTED = 4, 16  # steps
PORT = 5000  # on an emulated host, where nobody else uses one


def measure(step):
    """Returns the median time of a step in ms, and the last loss."""
    times = []
    for _ in range(WARM_UP + COUNTED):
        begin = time.perf_counter()
        loss = step().item()
        times.append(1e3 * (time.perf_counter() - begin))
    return statistics.median(times[WARM_UP:]), loss


def report(loop, ms, loss):
    if not dist.is_initialized() or dist.get_rank() == 0:
        print(json.dumps({"loop": loop, "ms": ms, "loss": loss}), flush=True)


def connect():
    """Returns a connection of the two hosts."""
    if dist.get_rank() == 0:
        server = socket.create_server(("", PORT))
        dist.barrier()
        return server.accept()[0]
    dist.barrier()
    return socket.create_connection(("host0", PORT))


def beside_sockets(step, parameters, link):
    """Returns a step beside which both hosts send each other their parameters, by sockets alone."""
    data = bytes(4 * sum(parameter.numel() for parameter in parameters))
    room = bytearray(1 << 20)

    def receive():
        left = len(data)
        while left > 0:
            left -= link.recv_into(room, min(left, len(room)))

    def both():
        threads = [threading.Thread(target=link.sendall, args=(data,)),
                   threading.Thread(target=receive)]
        for thread in threads:
            thread.start()
        loss = step()
        for thread in threads:
            thread.join()
        return loss

    return both


def train_nets(loops):
    """Trains every net with Adam in each of these ways."""
    link = connect() if "sockets" in loops else None
    rank = dist.get_rank() if dist.is_initialized() else 0
    for name, make in NETS.items():
        for loop in loops:
            kind, options = LOOPS[loop]
            torch.manual_seed(1)
            net = make()
            # With equal batches, a loop that exchanged nothing would reach the same loss.
            torch.manual_seed(2 + rank)
            step = steps_of(kind, net, "cpu", torch.optim.Adam, autocast=False, **options)
            if loop == "sockets":
                step = beside_sockets(step, list(net.parameters()), link)
            report("%s %s" % (name, loop), *measure(step))


def on_hosts(package, backwards):
    sys.path.append(package)
    if HAS_DECENT_DP:
        from loguru import logger
        logger.remove()
    os.environ.update(
        RANK=os.environ["OMPI_COMM_WORLD_RANK"], WORLD_SIZE=os.environ["OMPI_COMM_WORLD_SIZE"],
        LOCAL_RANK="0", LOCAL_WORLD_SIZE="1", MASTER_ADDR="host0", MASTER_PORT="29500",
        GLOO_SOCKET_IFNAME="eth0")
    dist.init_process_group("gloo")
    loops = [loop for loop, (kind, _) in LOOPS.items() if HAS_DECENT_DP or kind != "Decent-DP"]
    train_nets(loops[::-1] if backwards else loops)
    dist.barrier()
    os._exit(0)  # Decent-DP's groups are not made to be taken down


def main():
    torch.set_num_threads(1)
    if sys.argv[1] == "hosts":
        on_hosts(sys.argv[2], backwards="backwards" in sys.argv[3:])
    else:
        train_nets(["plain"])


if __name__ == "__main__":
    main()

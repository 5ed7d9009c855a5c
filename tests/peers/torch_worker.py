"""What compare.py measures of PyTorch. Prints a line of JSON for each loop: its name and ms per step.

    torch_worker.py alone                one process, without a library
    torch_worker.py hosts PACKAGE        one of the processes that mpirun starts on emulated hosts;
                                         PACKAGE is the folder of `starling`, unless it is installed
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
# starling.Optimizer around the same torch optimizer as the others have.
OWN_LOOPS = {
    "loop-allreduce": {"algorithm": "allreduce"},
    "loop-gossip": {"algorithm": "gossip", "topology": "complete"},
}
WARM_UP, COUNTED = 4, 16  # steps
PORT = 5000  # on an emulated host, where nobody else uses one


def milliseconds(step):
    """Returns the median time of a step."""
    times = []
    for _ in range(WARM_UP + COUNTED):
        begin = time.perf_counter()
        step()
        times.append(1e3 * (time.perf_counter() - begin))
    return statistics.median(times[WARM_UP:])


def report(loop, ms):
    if not dist.is_initialized() or dist.get_rank() == 0:
        print(json.dumps({"loop": loop, "ms": ms}), flush=True)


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


def adam(kind, net):
    """Returns what makes the optimizer of this kind of loop."""
    if kind not in OWN_LOOPS:
        return torch.optim.Adam
    import starling
    return lambda parameters: starling.Optimizer(net, OWN_LOOPS[kind], torch.optim.Adam(parameters))


def train_nets(kinds):
    """Trains every net with Adam in each of these ways."""
    link = connect() if "sockets" in kinds else None
    for name, make in NETS.items():
        for kind in kinds:
            torch.manual_seed(1)
            net = make()
            step = steps_of(kind, net, "cpu", adam(kind, net), autocast=False)
            if kind == "sockets":
                step = beside_sockets(step, list(net.parameters()), link)
            report("%s %s" % (name, kind), milliseconds(lambda: step().item()))


def on_hosts(package):
    sys.path.append(package)
    if HAS_DECENT_DP:
        from loguru import logger
        logger.remove()
    os.environ.update(
        RANK=os.environ["OMPI_COMM_WORLD_RANK"], WORLD_SIZE=os.environ["OMPI_COMM_WORLD_SIZE"],
        LOCAL_RANK="0", LOCAL_WORLD_SIZE="1", MASTER_ADDR="host0", MASTER_PORT="29500",
        GLOO_SOCKET_IFNAME="eth0")
    dist.init_process_group("gloo")
    train_nets(["plain", "sockets", "DDP", *OWN_LOOPS] + ["Decent-DP"] * HAS_DECENT_DP)
    dist.barrier()
    os._exit(0)  # Decent-DP's groups are not made to be taken down


def main():
    torch.set_num_threads(1)
    if sys.argv[1] == "hosts":
        on_hosts(sys.argv[2])
    else:
        train_nets(["plain"])


if __name__ == "__main__":
    main()

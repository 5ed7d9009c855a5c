"""Rows of `starling train`: many workers, each backend, pipelines and federated runs."""

import os
from collections.abc import Callable
from pathlib import Path

from tests.peers.breadth.measuring import Programs, command, overrides, script
from tests.peers.breadth.table import Cost, Pair, Row

TINY_RUN = """
name: "q" workers: 4 topology { name: "ring" } algorithm { name: "gossip" }
optimizer { name: "sgd" config { lr: 0.05 } }
model { name: "quadratic" } dataset { name: "no_data" }
train { local_batch_size: 1 max_steps: 20 eval_every_steps: 0 }
"""
_STEPS = 20
_EXCHANGES = 100  # in the rows of the backends
_SYNTHETIC = "dataset={name: 'synthetic_classification'}", "partition={name: 'iid'}"
# Like a run, these keep each worker's state apart, pass its messages and save its checkpoint.
_NUMPY_WORKER = """
import numpy

class Worker:
    def __init__(self, rank, dimension):
        random = numpy.random.default_rng(rank)
        self.rank = rank
        self.curvatures = random.random(dimension)
        self.centres, self.x = random.normal(size=(2, dimension))

    def step(self, neighbours):
        gradient = self.curvatures * (self.x - self.centres)
        self.loss = (gradient * (self.x - self.centres)).sum() / 2
        self.x = sum(neighbours, self.x) / (1 + len(neighbours)) - 0.05 * gradient

    def save(self):
        numpy.savez(f"worker{{self.rank}}", x=self.x)
"""
_IN_THREADS = """
import queue, threading
from_left, from_right = ([queue.SimpleQueue() for _ in range({workers})] for side in range(2))

def train(rank):
    worker = Worker(rank, 1000)
    for step in range({steps}):
        from_right[rank - 1].put(worker.x)
        from_left[(rank + 1) % {workers}].put(worker.x)
        worker.step([from_left[rank].get(), from_right[rank].get()])
    worker.save()

for rank in range({workers}):
    threading.Thread(target=train, args=[rank]).start()
"""
_IN_PROCESSES = """
import os, socket, threading
sockets = socket.socketpair()
rank = int(os.fork() == 0)
worker, received = Worker(rank, {dimension}), numpy.empty({dimension})
for step in range({steps}):
    sender = threading.Thread(target=sockets[rank].sendall, args=[worker.x])
    sender.start()
    sockets[rank].recv_into(received, received.nbytes, socket.MSG_WAITALL)
    sender.join()
    worker.step([received])
worker.save()
if rank == 0:
    os.wait()
"""
_TORCH_GOSSIP = """
import torch
x, labels = torch.zeros({workers}, 2762), torch.arange(8)
for step in range({steps}):
    mixed = (x + x.roll(1, 0) + x.roll(-1, 0)) / 3
    for own, new in list(zip(x, mixed))[:{training}]:
        own = own.detach().requires_grad_()
        w, b, v, c = own.split([2048, 64, 640, 10])
        hidden = torch.addmm(b, torch.randn(8, 32), w.view(32, 64)).relu()
        torch.nn.functional.cross_entropy(torch.addmm(c, hidden, v.view(64, 10)), labels).backward()
        new -= 0.1 * own.grad
    x = mixed
"""
_TORCH_TRANSFORMER = """
import torch
layer = torch.nn.TransformerEncoderLayer(64, 4, 256, dropout=0, batch_first=True, norm_first=True)
model = torch.nn.Sequential(torch.nn.Embedding(64, 64), torch.nn.TransformerEncoder(layer, 4))
optimizer = torch.optim.AdamW(model.parameters())
for step in range({steps}):
    for micro_batch in range(4):
        model(torch.randint(64, (4, 64))).square().mean().backward()
    optimizer.step()
    optimizer.zero_grad()
"""


def tiny_config() -> str:
    Path("tiny.textproto").write_text(TINY_RUN)
    return "--config=tiny.textproto"


def numpy_gossip(workers: int, dimension: int, steps: int, logs: bool = False) -> Cost:
    """Draws a quadratic for each worker, and trains all in one array."""
    return script(f"""
import json, numpy
log = open("log.jsonl", "w")
random = numpy.random.default_rng(0)
shape = {workers}, {dimension}
curvatures, centres, x = random.random(shape), random.normal(size=shape), numpy.zeros(shape)
for step in range({steps}):
    loss = (curvatures * (x - centres) ** 2).sum(1)
    gradient = curvatures * (x - centres)
    x = (x + numpy.roll(x, 1, 0) + numpy.roll(x, -1, 0)) / 3 - 0.05 * gradient
    if {logs}:
        print(json.dumps({{"step": step, "loss": loss.mean()}}), file=log, flush=True)
""")


def rows(programs: Programs) -> list[Row]:
    def quadratic(program: str, workers: int, *settings: str) -> Cost:
        words = overrides(f"workers={workers}", "model.config.dimension=1000", *settings)
        return command(program, "train", tiny_config(), *words)

    def in_threads(workers: int) -> Cost:
        return script((_NUMPY_WORKER + _IN_THREADS).format(workers=workers, steps=_STEPS))

    def threads(workers: int) -> Pair:
        return quadratic(programs.base, workers), in_threads(workers)

    def simulated(mode: str, workers: int) -> Cost:
        backend = f'backend={{name: "sim" config {{ cluster: "t4_infiniband" mode: {mode} }}}}'
        return quadratic(programs.with_parts, workers, backend, "workers_per_node=8")

    def numeric(workers: int) -> Pair:
        return simulated("NUMERIC", workers), in_threads(workers)

    def time_only(workers: int) -> Pair:
        return simulated("TIME_ONLY", workers), numpy_gossip(workers, 1000, _STEPS)

    def processes(backend: str) -> Callable[[int], Pair]:
        def measure(dimension: int) -> Pair:
            size = f"model.config.dimension={dimension}", f"train.max_steps={_EXCHANGES}"
            words = overrides(f"backend.name={backend}", *size)
            os.environ.update(OMPI_ALLOW_RUN_AS_ROOT="1", OMPI_ALLOW_RUN_AS_ROOT_CONFIRM="1")
            own = command(programs.base, "train", tiny_config(), "--np=2", *words)
            plain = (_NUMPY_WORKER + _IN_PROCESSES).format(dimension=dimension, steps=_EXCHANGES)
            return own, script(plain)

        return measure

    def logging(steps: int) -> Pair:
        words = overrides(f"train.max_steps={steps}", "train.log_every_steps=1")
        own = command(programs.base, "train", tiny_config(), *words)
        return own, numpy_gossip(4, 10, steps, logs=True)

    def mlp(recipe: str, workers: int, training: int) -> Pair:
        sizes = f"workers={workers}", f"train.max_steps={_STEPS}", "train.local_batch_size=8"
        words = overrides(*_SYNTHETIC, *sizes)
        own = command(programs.with_parts, "train", f"--config={recipe}", *words)
        plain = _TORCH_GOSSIP.format(workers=workers, steps=_STEPS, training=training)
        return own, script(plain)

    def pipeline(steps: int) -> Pair:
        Path("p.txt").write_text("a few words, again and again\n" * 5000)
        Path("p.textproto").write_text(f"""
            workers: 4 pipeline {{ stages: 4 }} algorithm {{ name: "allreduce" }}
            optimizer {{ name: "adamw" }}
            dataset {{ name: "text" config {{ path: "p.txt" context: 64 }} }}
            model {{ name: "gpt2" config {{ layers: 4 heads: 4 width: 64 }} }}
            train {{ global_batch_size: 16 micro_batches: 4
                    max_steps: {steps} eval_every_steps: 0 }}
        """)
        own = command(programs.with_parts, "train", "--config=p.textproto")
        return own, script(_TORCH_TRANSFORMER.format(steps=steps))

    in_numpy = "NumPy, all workers in one array"
    by_threads = "NumPy, a thread for each worker"
    by_processes = "NumPy, two processes and a socket"
    in_torch = "a loop in PyTorch"
    return [
        Row("train, the model quadratic", by_threads, 32, "workers", threads),
        Row("train in simulated time", by_threads, 32, "workers", numeric),
        Row("simulated time alone", in_numpy, 32, "workers", time_only),
        Row("train over MPI", by_processes, 50_000, "parameters", processes("mpi")),
        Row("train over TCP", by_processes, 50_000, "parameters", processes("tcp")),
        Row("train with a log of every step", in_numpy, 3000, "steps", logging),
        Row("train, an MLP", in_torch, 32, "workers", lambda n: mlp("methods/gossip", n, n)),
        Row("train, FedAvg", in_torch, 32, "clients", lambda n: mlp("federated/fedavg", n, 8)),
        Row("train, four pipeline stages", in_torch, 5, "steps", pipeline),
    ]

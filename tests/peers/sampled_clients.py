"""What clients cost that are not sampled: 100 of 1,000 clients beside 100 of 100.

    PYTHON -m tests.peers.sampled_clients

PYTHON has Starling installed. Both runs take turns on one core, and each counts whole intervals of
the consensus measurement, which involves all clients.
"""

import contextlib
import signal
from pathlib import Path

from tests.peers import many_workers

SAMPLED, CLIENTS, TURNS, STEPS = 100, (100, 1000), 4, 50
METHODS = {
    "FedAvg": 'algorithm={name: "python" config {make: "FedAvg()"}}',
    "local_sgd": "algorithm.name=local_sgd",
}


def flags(method):
    settings = [
        METHODS[method],
        "dataset.config.train=noise(32768)",
        f"conditions.sampled_workers={SAMPLED}",
        f"mixing.every_steps={many_workers.LOCAL_STEPS}",
        f"train.consensus_every_steps={STEPS}",
        f"train.log_every_steps={many_workers.LOCAL_STEPS}",
    ]
    return ["--cores=1", *(f"--set={setting}" for setting in settings)]


def peak_megabytes(run):
    status = Path(f"/proc/{run.process.pid}/status").read_text()
    return int(status.partition("VmHWM:")[2].split()[0]) * 1024 / 1e6


def compare(method):
    with contextlib.ExitStack() as stack:
        runs, marks = [], []
        for clients in CLIENTS:
            text = many_workers.config("mlp", clients)
            runs.append(stack.enter_context(many_workers.training(text, *flags(method))))
            marks.append([runs[-1].after_more_than(STEPS - 1)])
            runs[-1].process.send_signal(signal.SIGSTOP)
        for turn in range(2, TURNS + 2):
            for run, own in zip(runs, marks, strict=True):
                run.process.send_signal(signal.SIGCONT)
                own.append(run.after_more_than(turn * STEPS - 1))
                run.process.send_signal(signal.SIGSTOP)
        few, many = (1e3 * (own[-1][1] - own[0][1]) / (own[-1][0] - own[0][0]) for own in marks)
        more = (peak_megabytes(runs[1]) - peak_megabytes(runs[0])) / (CLIENTS[1] - CLIENTS[0])
    print(
        f"{method}: {few:.1f} and {many:.1f} ms of processor time per step, a ratio of "
        f"{many / few:.2f}; {more:.2f} MB for each further client",
        flush=True,
    )


if __name__ == "__main__":
    for name in METHODS:
        compare(name)

"""Packs the GPU tests and benchmarks into one folder that runs on another machine:

    ./bazelw run --config=cuda //tests/gpu:pack -- --output=/tmp/starling-gpu

That machine needs Linux on x86-64, an NVIDIA driver, a card and, for what uses NCCL or LibTorch,
pip's torch. `/tmp/starling-gpu/run`, started there, says in 8 minutes at most whether Starling works on
the card and how fast it is (run_packed.sh). What lacks something there is skipped, and says why.
"""

import argparse
import os
import re
import subprocess
import sys
import tarfile
import typing

from tools.bundle import bundle

# What pip's torch there has, which is too large to bring along; and the loader, which is brought anyway.
_LEFT_OUT = re.compile(r"lib(torch|c10|nccl|cu(?!dart)|nv)|ld-linux")

# Python's programs, started with what they need.
_TRAIN = ("python3 tests/train_test.py --starling $PWD/launch/starling --recipes recipes "
          "--text $PWD/text.txt")
_STEP = "python3 benchmarks/step_benchmark.py --benchmark $PWD/launch/throughput_benchmark"


class Step(typing.NamedTuple):
    """A line of the table that the folder prints."""
    name: str
    seconds: int  # that it may take
    program: str  # which must find its libraries there; "": none
    command: str = ""  # default: the program
    asked: bool = True  # whether it runs if nobody names programs


# In this order. Those that run without being named may take 8 minutes together, unpacking included.
STEPS = [
    # Does anything run?
    Step("doctor", 10, "programs/starling", "launch/starling doctor"),
    # Kernels and queues.
    Step("ops_test", 40, "tests/ops_test"),
    Step("passes_test", 25, "tests/passes_test"),
    Step("optimizers_test", 10, "tests/optimizers_test"),
    Step("compressors_test", 15, "tests/compressors_test"),
    Step("graph_test", 10, "tests/graph_test"),
    # Models, and trainings on one card.
    Step("models_test", 55, "tests/models_test"),
    Step("training", 100, "programs/starling",
         _TRAIN + " TrainTest.test_gpt2_small TrainTest.test_resnet_small"),
    # Several processes.
    Step("nccl", 75, "tests/nccl_test", "launch/nccl_test --gtest_filter='*AllPairs*:Nccl.*'"),
    # Speed.
    Step("fused_pass_benchmark", 30, "benchmarks/fused_pass_benchmark"),
    Step("step_benchmark", 85, "programs/throughput_benchmark", _STEP),
    # What is left.
    Step("nccl_test", 560, "tests/nccl_test", asked=False),
    Step("tiled_hadamard_kernels_test", 60, "tests/tiled_hadamard_kernels_test", asked=False),
    Step("threads_test", 300, "tests/threads_test", asked=False),
    Step("more_trainings", 500, "programs/starling", _TRAIN, asked=False),
    Step("torch_optimizers_benchmark", 120, "", "python3 benchmarks/torch_optimizers_benchmark.py",
         asked=False),
    Step("ddp_benchmark", 280, "", "python3 benchmarks/ddp_benchmark.py", asked=False),
]


def needed(program):
    """{name: file} of what `program` is linked with and pip's torch does not bring."""
    # Of the libraries themselves: ldd would list LibTorch's needs too.
    found, names = {}, [program]
    where = bundle.needed_or_not(program)
    while names:
        path = names.pop()
        dynamic = subprocess.run(["readelf", "-d", path], capture_output=True, text=True, check=True)
        for name in re.findall(r"\(NEEDED\).*\[(.*)\]", dynamic.stdout):
            if name in found or _LEFT_OUT.match(name):
                continue
            if where.get(name) is None:
                sys.exit("pack: %s needs %s, which is not installed" % (program, name))
            found[name] = where[name]
            names.append(where[name])
    return found


def torch_version(program):
    """Of the LibTorch with CUDA that `program` is linked with; "" if it has none."""
    library = bundle.needed_or_not(program).get("libtorch_cuda.so")
    if library is None:
        return ""
    with open(os.path.join(os.path.dirname(library), "..", "version.py"), encoding="utf-8") as file:
        return re.search(r"__version__ = '([^']*)'", file.read())[1]


def write(output, files, steps, built_with):
    """Makes the folder `output` of {name in it: file}, with a script that takes `steps`."""
    for step in steps:
        if step.program and step.program not in files:
            sys.exit("pack: step %s runs %s, which is not packed" % (step.name, step.program))
    os.makedirs(output)
    with tarfile.open(os.path.join(output, "programs.tar.gz"), "w:gz", compresslevel=6,
                      dereference=True) as archive:
        for name, path in sorted(files.items()):
            archive.add(path, arcname=name)
    lines = ["|".join([step.name, str(step.seconds), "*" if step.asked else "", step.program,
                       step.command or "launch/" + os.path.basename(step.program)])
             for step in steps]
    with open(os.path.join(os.path.dirname(__file__), "run_packed.sh"), encoding="utf-8") as file:
        script = file.read().replace("@STEPS@", "\n".join(lines)).replace("@TORCH@", built_with)
    run = os.path.join(output, "run")
    with open(run, "w", encoding="utf-8") as file:
        file.write(script)
    os.chmod(run, 0o755)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--output", required=True, help="the folder; must not exist")
    parser.add_argument("--text", required=True, help="what gpt2_small is trained on, without Tiny "
                        "Shakespeare in $STARLING_DATA")
    for kind in ("programs", "recipes", "tests", "benchmarks"):
        parser.add_argument("--" + kind, nargs="+", required=True)
    options = parser.parse_args()
    output = os.path.join(os.environ.get("BUILD_WORKING_DIRECTORY", ""), options.output)
    if os.path.exists(output):
        sys.exit("pack: %s is there already; name another folder" % output)
    files = {"text.txt": options.text, "lib/ld-linux-x86-64.so.2": bundle.LOADER}
    shakespeare = os.path.join(os.environ.get("STARLING_DATA", ""), "tinyshakespeare/input.txt")
    if os.path.exists(shakespeare):
        files["text.txt"] = shakespeare
    for kind in ("programs", "recipes", "tests", "benchmarks"):
        for file in getattr(options, kind):
            files["%s/%s" % (kind, os.path.basename(file))] = file
            if not os.path.splitext(file)[1]:
                files.update({"lib/" + name: path for name, path in needed(file).items()})
    version = torch_version(options.programs[0])
    write(output, files, STEPS,
          "LibTorch " + version if version else "a LibTorch without CUDA (LIBTORCH_HOME)")
    size = sum(os.path.getsize(path) for path in bundle.files_below(output))
    print("%s: %.1f MB; there: %s/run" % (output, size / 1e6, output))
    if not version:
        print("The LibTorch that this was built with has no CUDA, so models and training are skipped "
              "there:\nexport LIBTORCH_HOME=.../site-packages/torch before building.")
    return 0


if __name__ == "__main__":
    sys.exit(main())

"""`starling run` runs an unedited program, and gives each of its DDP and HSDP models the hook."""

import argparse
import os
import runpy
import sys
from typing import NoReturn

from starling._base._errors import ConfigError


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="starling run",
        usage="torchrun ... -m starling run [--bits=BITS] (SCRIPT | -m MODULE) [ARGUMENT ...]",
        description="Runs a training program as Python would. Each model that it gives to "
        "DistributedDataParallel, or to fully_shard with replicas (HSDP), sends its gradients "
        "between the nodes in as many bits as the link needs. Training stays synchronous, and "
        "checkpoints hold nothing of Starling.",
        allow_abbrev=False,
    )
    parser.add_argument(
        "--bits",
        type=lambda text: int(text) if text.isdecimal() else text,
        default="auto",
        help="8, 4, 3, 2 or 1 for each entry of a gradient. The default, auto, begins "
        "exactly and follows the link.",
    )
    parser.add_argument("-m", dest="is_module", action="store_true", help="runs a module")
    parser.add_argument("command", nargs=argparse.REMAINDER, help=argparse.SUPPRESS)
    return parser


def main(arguments: list[str]) -> NoReturn:
    parser = _parser()
    options = parser.parse_args(arguments)
    if not options.command:
        parser.error("name a script, or a module after -m")
    if not (options.is_module or os.path.isfile(options.command[0])):
        parser.error(f"there is no file {options.command[0]}")
    from starling._loop._handle import EveryModel  # It imports torch, which takes seconds.

    try:
        every_model = EveryModel(options.bits)
    except ConfigError as error:
        parser.error(str(error))
    program = options.command[0]
    sys.argv = options.command
    if not getattr(sys.flags, "safe_path", False):
        sys.path[0] = (
            os.getcwd() if options.is_module else os.path.dirname(os.path.realpath(program))
        )
    try:
        if options.is_module:
            runpy.run_module(program, run_name="__main__", alter_sys=True)
        else:
            runpy.run_path(program, run_name="__main__")
    except SystemExit as ended:
        if ended.code:
            raise
    every_model.report()
    sys.exit(0)

#!/usr/bin/env python3
"""meter.py FOLDER COMMAND...: runs a command on an emulated host, and notes what it cost.

FOLDER/HOST.json gets the wall time, the peak memory and the bytes that the host's interface sent.
All three come from the kernel, so that no contender reports on itself.
"""

import json
import os
import socket
import subprocess
import sys
import time
from pathlib import Path


def bytes_sent() -> int:
    lines = Path("/proc/net/dev").read_text().splitlines()
    return next(int(line.split(":")[1].split()[8]) for line in lines if "eth0:" in line)


def main() -> int:
    sent, start = bytes_sent(), time.monotonic()
    # MPI's launcher hands descriptors down.
    process = subprocess.Popen(sys.argv[2:], close_fds=False)
    _, status, usage = os.wait4(process.pid, 0)
    cost = {
        "seconds": time.monotonic() - start,
        "peak_bytes": usage.ru_maxrss * 1024,
        "wire_bytes": bytes_sent() - sent,
    }
    Path(sys.argv[1], socket.gethostname() + ".json").write_text(json.dumps(cost))
    return os.waitstatus_to_exitcode(status)


if __name__ == "__main__":
    sys.exit(main())

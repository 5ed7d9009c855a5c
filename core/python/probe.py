"""Prints three lines for find_python.cc: Python's version, its path, and its torch's LibTorch."""

import importlib.util
import os
import sys

# The current folder, where `python3 -c` looks for modules first, does not count.
sys.path = [folder for folder in sys.path if folder]
torch = importlib.util.find_spec("torch")
origin = torch.origin if torch else None
print(*sys.version_info[:2], sep=".")
print(sys.executable)
print(os.path.realpath(os.path.dirname(origin) + "/lib/libtorch_cpu.so") if origin else "")

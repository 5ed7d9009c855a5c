"""Builds one parser with libFuzzer, ASan and UBSan, and fuzzes it: fuzz.py NAME [SECONDS].

GCC has no libFuzzer, so Clang compiles the sources that NAME_fuzzer.cc includes, outside Bazel.
A finding is written to the test's outputs, or else into the working directory.
"""

import ast
import hashlib
import os
import re
import struct
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CLANG = [
    "clang++-14",
    "-std=c++17",
    "-gline-tables-only",
    "-fsanitize=fuzzer,address,undefined",
    "-fno-sanitize-recover=all",
    "-fno-sanitize=vptr,function",
]
PACKAGES = [
    "protobuf",
    "libglog",
    "libzmq",
    "libzip",
    "libhwy",
    "zlib",
    "absl_statusor",
    "absl_time",
    "absl_str_format",
    "absl_synchronization",
    "absl_flat_hash_map",
]
# Nearly every source includes these. Parsing them once halves the time of a build.
COMMON = [
    "absl/status/statusor.h",
    "absl/strings/str_cat.h",
    "absl/strings/str_format.h",
    "absl/strings/str_join.h",
    "absl/strings/str_split.h",
    "filesystem",
    "glog/logging.h",
    "google/protobuf/message.h",
]

# Plug-ins that register themselves, which no header leads to.
PLUGINS = {"config": "core/config/test_plugins.cc", "libsvm": "data/datasets/libsvm/libsvm.cc"}

# The string literals of these tests are the first inputs.
TESTS = {
    "config": ["core/config/text_test.cc"],
    "table": ["core/files/table_test.cc", "data/formats/table_columns_test.cc"],
    "topology": ["topology/from_file/graph_file_test.cc"],
    "libsvm": ["data/datasets/libsvm/libsvm_test.cc"],
}
_NPY = b"{'descr': '<i2', 'fortran_order': True, 'shape': (2, 1), }\n"
_TENSORS = b'{"__metadata__":{"a":"b"},"x":{"dtype":"F32","shape":[1],"data_offsets":[0,4]}} '
# Formats whose tests compute their inputs.
SAMPLES = {
    "npy": b"\x93NUMPY\1\0" + struct.pack("<H", len(_NPY)) + _NPY + b"abcd",
    "safetensors": struct.pack("<Q", len(_TENSORS)) + _TENSORS + b"abcd",
    "manifest": b'{"format_version":3,"step":1,"workers":2,"data":"00","partition":"00",'
    b'"changes":["a"],"metrics":{"csv":"1"},"config":"","crc64":{"a":"0123456789abcdef"}',
}


def closure(files: list[str]) -> list[str]:
    """Returns `files`, what they include, and the sources of those headers."""
    found = set()
    while files:
        file = files.pop()
        if file in found or not (ROOT / file).exists():
            continue
        found.add(file)
        for name in re.findall(r'^(?:#include|import) "(.+)"', (ROOT / file).read_text(), re.M):
            files += [name.replace(".pb.h", ".proto"), re.sub(r"\.h$", ".cc", name)]
    return sorted(found)


def build(name: str, folder: Path) -> Path:
    """Returns the fuzzer. Objects in `folder` are reused while their preprocessed text is."""
    files = closure([f"tests/fuzz/{name}_fuzzer.cc", *([PLUGINS[name]] if name in PLUGINS else [])])
    protos = [file for file in files if file.endswith(".proto")]
    if protos:
        subprocess.run(["protoc", f"--cpp_out={folder}", *protos], cwd=ROOT, check=True)
    sources = [ROOT / file for file in files if file.endswith(".cc")]
    header, precompiled = folder / "common.h", folder / "common.pch"
    if not precompiled.exists():
        header.write_text("".join(f"#include <{name}>\n" for name in COMMON))
        flags = ["-xc++-header", "-fpch-instantiate-templates", "-c"]
        subprocess.run([*CLANG, *flags, str(header), "-o", str(precompiled)], check=True)
    objects = []
    for source in sources + [folder / file.replace(".proto", ".pb.cc") for file in protos]:
        command = [*CLANG, f"-I{ROOT}", f"-I{folder}", str(source)]
        digest = hashlib.sha1(subprocess.check_output([*command, "-E"])).hexdigest()
        objects.append(folder / f"{digest}.o")
        if not objects[-1].exists():
            command += ["-include-pch", str(precompiled), "-c", "-o", str(objects[-1])]
            subprocess.run(command, check=True)
    libraries = subprocess.check_output(["pkg-config", "--libs", *PACKAGES], text=True).split()
    subprocess.run([*CLANG, *map(str, objects), *libraries, "-o", str(folder / name)], check=True)
    return folder / name


def stored(pattern: str) -> list[bytes]:
    """Returns a few small files of each release's runs whose paths match."""
    found = []
    for path in sorted((ROOT / "tests/releases/stored").glob("*.tar.xz")):
        with tarfile.open(path) as archive:
            members = [m for m in archive if re.search(pattern, m.name) and 0 < m.size < 8192]
            found += [file.read() for file in map(archive.extractfile, members[:5]) if file]
    return found


def seeds(name: str) -> list[bytes]:
    found = [SAMPLES[name]] if name in SAMPLES else []
    if name == "safetensors":
        found += stored(r"\.safetensors$")
    if name == "manifest":  # the fuzzer seals it anew
        manifests = stored(r"checkpoints/.*manifest\.json$")
        found += [text.rpartition(b',\n  "checksum"')[0] for text in manifests]
    for test in TESTS.get(name, []):
        text = (ROOT / test).read_text()
        found += [raw.encode() for raw in re.findall(r'R"\w*\((.*?)\)\w*"', text, re.S)]
        for literal in re.findall(r'"(?:[^"\\\n]|\\[nrt"\\]|\\x\w\w)*"', text):
            found.append(ast.literal_eval(literal).encode())
    return found


def main() -> int:
    name, seconds = sys.argv[1], sys.argv[2] if len(sys.argv) > 2 else "300"
    findings = Path(os.environ.get("TEST_UNDECLARED_OUTPUTS_DIR", ".")).resolve()
    with tempfile.TemporaryDirectory() as scratch:
        fuzzer = build(name, Path(os.environ.get("STARLING_FUZZ_OBJECTS", scratch)))
        corpus = Path(scratch, "corpus")
        corpus.mkdir()
        for number, seed in enumerate(seeds(name)):
            (corpus / str(number)).write_bytes(seed)
        return subprocess.call(
            [
                str(fuzzer),
                f"-max_total_time={seconds}",
                "-timeout=10",
                "-verbosity=0",
                "-print_final_stats=1",
                f"-artifact_prefix={findings}/",
                str(corpus),
            ],
            cwd=scratch,
        )


if __name__ == "__main__":
    sys.exit(main())

"""Lets a binary take the newer symbols of GCC's runtime from whichever loaded library has them.

A binary lists the symbol versions that it needs, and the loader refuses a library without one of
them. vendor.py adds a copy of the runtime for systems that lack these symbols, so the binary must
stop demanding them of the system. patchelf can clear a symbol's version, but not that list.
"""

from __future__ import annotations

import struct
from pathlib import Path

# The newest versions that every system has for which the wheel is tagged, manylinux_2_28.
_EVERYWHERE = {"CXXABI": (1, 3, 11), "GCC": (7, 0, 0), "GLIBCXX": (3, 4, 24)}
_SHT_VERNEED, _SHT_VERSYM = 0x6FFFFFFE, 0x6FFFFFFF
_UNVERSIONED = 1


def _is_newer(version: str) -> bool:
    family, _, number = version.partition("_")
    if family not in _EVERYWHERE or not number[0].isdigit():
        return False
    return tuple(map(int, number.split("."))) > _EVERYWHERE[family]


def drop_newer(binary: Path) -> set[str]:
    """Edits a 64-bit ELF file, and returns the libraries of which it needed newer versions."""
    data = bytearray(binary.read_bytes())
    table, entry_size, count = struct.unpack_from("<Q10xHH", data, 0x28)
    sections = [
        struct.unpack_from("<4xI16xQQII", data, table + i * entry_size) for i in range(count)
    ]
    by_type = {kind: fields for kind, *fields in sections}
    if _SHT_VERNEED not in by_type:
        return set()
    need, _, strings, needs = by_type[_SHT_VERNEED]

    def text(offset: int) -> str:
        start = sections[strings][1] + offset
        return data[start : data.index(0, start)].decode()

    libraries, dropped = set(), set()
    for _ in range(needs):
        versions, library, first, next_need = struct.unpack_from("<2xHIII", data, need)
        entry = need + first
        newer: list[tuple[int, int]] = []
        older: list[tuple[int, int]] = []
        for _ in range(versions):
            index, name, next_entry = struct.unpack_from("<6xHII", data, entry)
            (newer if _is_newer(text(name)) else older).append((entry, index))
            entry += next_entry
        for entry, index in newer:  # It keeps its place, and repeats another's hash and name.
            digest, name = struct.unpack_from("<I4xI", data, older[0][0])
            struct.pack_into("<IHHI", data, entry, digest, 0, index, name)
            dropped.add(index)
            libraries.add(text(library))
        need += next_need

    start, size = by_type[_SHT_VERSYM][:2]
    for at in range(start, start + size, 2):
        if struct.unpack_from("<H", data, at)[0] in dropped:
            struct.pack_into("<H", data, at, _UNVERSIONED)
    binary.write_bytes(data)
    return libraries

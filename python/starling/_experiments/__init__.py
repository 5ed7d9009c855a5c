"""Starts the program for `train`, `sweep` and `check`, and reads what it has stored.

`_program` runs the native program as a child process, for `starling.runs`, `starling.results` and
the conformance tests of `_check`. `starling.results` reads exported weights with `_safetensors`,
and converts figures with `_drawing`.
"""

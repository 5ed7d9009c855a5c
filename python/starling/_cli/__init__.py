"""The command `starling`, and those of its subcommands that are written in Python.

`_launcher` is the entry point. It dispatches `examples` to `_examples`, `doctor --gpu` to
`_gpu_doctor`, `build` to `_optional_parts` and `fetch` to `starling.fetch`. All other subcommands
go to the native program, which calls back into `_optional_parts` when it needs an optional library.
"""

"""The engine's memory, arithmetic and compressors in torch's operations, for a model on a GPU.

The C++ engine calls `_device`, which turns its addresses into tensors and runs each operation, with
the optimizers in `_update_rules` and the compressors in `_compressors`. Those lay out messages with
`_packing` and draw the engine's random numbers with `_philox`. `_kernels` and `_list_kernels`
launch our own CUDA kernels, which `_kernel_checks` tries first. `_pieces` keeps temporaries small,
and `_peaks` lists the peak memory of each method.
"""

"""The engine's memory, arithmetic and compressors, for a model on a GPU.

The C++ engine calls `_device`, which turns its addresses into tensors and runs each operation.
`_kernels` and `_list_kernels` launch our own CUDA kernels, which `_kernel_checks` tries first.
`_compressors` has the other compressors in torch's operations, because `dct` runs any of them on a
batch of tiles. Those lay out messages with `_packing` and draw the engine's random numbers with
`_philox`. `_pieces` keeps temporaries small, and `_peaks` lists the peak memory of each method.
"""

"""The engine's memory, arithmetic and compressors, for a model on a GPU.

The C++ engine calls `_device`, which turns its addresses into tensors and runs each operation.
`_kernels`, `_vector_kernels` and `_list_kernels` launch our own CUDA kernels, which
`_kernel_checks` tries first. `_compressors` joins them with `bins` and `dct`, which are torch's
operations. `_pieces` keeps temporaries small, and `_peaks` lists the peak memory of each method.
"""

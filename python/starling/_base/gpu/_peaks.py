"""The peak GPU memory of each method, which python/release_tests/gpu_memory_test.py checks."""

# Bytes per parameter with AdamW, for float32 and for bfloat16 weights.
PEAKS = {
    "DDP": (17, 8.5),
    "allreduce": (17, 8.5),
    "diloco with offload=True": (16, 8),
    "diloco": (24, 16),
    "gossip": (20, 16),
}


def table() -> str:
    rows = {"method": ("float32", "bfloat16"), **PEAKS}
    return "\n".join(
        [
            "These are the peaks in bytes per parameter, by the weights' type, with AdamW and one",
            "gossip neighbour. Activations and NCCL's buffers come on top.",
            *(f"{name:28} {wide:>8} {narrow:>10}" for name, (wide, narrow) in rows.items()),
        ]
    )

"""The engine's memory, arithmetic and compressors in torch's operations, for a model on a GPU."""

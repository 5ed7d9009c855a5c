"""Algorithms, topologies, compressors, partitions and metrics that users write in Python."""

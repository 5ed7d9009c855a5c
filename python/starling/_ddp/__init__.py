"""Exact all-reduce for method="auto": of the whole job at first, and later inside each node.

It has DDP's bits, and also allows what DDP forbids, such as unequal numbers of backward passes. For
that the processes tell each other where they are (_status.py). A `GradientReducer` overlaps a
backward pass with its all-reduce if all processes make that pass. Otherwise the gradients stay
local until step(), where `Replicas` averages them and makes sure that all apply the same update.
"""

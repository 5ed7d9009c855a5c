"""Connects a script's model and torch optimizer to the engine.

The engine works on two flat vectors: the weights x and the gradients g. `_parameters` maps the
model's tensors to them, with `_flat_buffers` to move their memory and `_in_place` for GPU tensors
that need no copy. `_optimizer_patch` and `_wrapper_optimizers` redirect the script's calls of its
optimizer to Starling, and the engine calls the real optimizer back through `_inner_optimizer`.
`_hooks` registers hooks on the model and its parameters.
"""

"""Resolves a script's arguments into the plan of a training method for one process.

`Options` holds the arguments. `Plan` validates them against the model and the optimizer, and has
the C++ engine resolve the method. The engine reports the method's properties as `Facts`, on which
the layers above branch. _engine_state.py reads, filters and restores a running engine's state.
"""

"""Runs a method on the C++ engine.

`plan` validates the method for a model, `engine` starts and steps it, and `lanes` divides its
exchange among the processes of a worker. `_shard_layout` and `_shards` serve workers of several
processes, `_buffers` synchronizes buffers, and `_checks` detects scripts that break a method's
assumptions. `_state_transfer` sends the live state to a site that joins.
"""

"""Communication between workers over torch.distributed, with timeouts and deadlock detection.

_worker_mesh groups the job's ranks into workers, and checks that they agree on the settings in
_terms. _communicator declares the collectives between workers. _process_group_communicator
implements them, and the engine's messages, on process groups from _group_pool. Under NCCL,
_stream_timeouts enforces its timeout, and _script_group_timeouts keeps the script's groups from
timing out first. _watchdog detects deadlocks, _failure_attribution names the worker behind a
failure, and _script_collectives warns of collectives that undo a method. The ranks of one worker
communicate through _intra_worker_group. Whatever must work outside collectives, such as
_stop_agreement, uses torch's key-value store through _store. Replicas on one node share host memory
in _node_memory.
"""

"""torch's DistributedDataParallel inside Starling.

`Replicas` holds the DDP over a process group, and builds it again when the group or the trained
parameters change. Under method="auto" that DDP has one communication hook, `GradientHook`, whose
waits a `WaitMeter` times. It sends exactly, in bfloat16, or through a `QuantizedAllReduce`, which
_plain_hook.py also offers to a script's own DDP. A `CompressionMeter` measures what that saves and
costs. DDP lets some scripts part their weights in silence, which
_equal_weights.py turns into an error.
"""

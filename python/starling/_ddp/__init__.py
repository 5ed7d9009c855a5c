"""The synchronous all-reduce of gradients, under torch's DDP and HSDP.

One `GradientHook` averages flat buckets exactly, in bfloat16, or through a `QuantizedAllReduce`.
`DdpAdapter` and `HsdpAdapter` feed it. A `WaitMeter` times its waits, and a `CompressionMeter`
measures what compression saves and costs. `Replicas` holds the DDP of starling.DataParallel, and
builds it again when the group or the trained parameters change. DDP lets some scripts part their
weights in silence, which _equal_weights.py turns into an error.
"""

"""Algorithms, topologies, compressors, partitions and metrics that users write in Python.

Users subclass the classes of `_parts`, and their methods receive the objects of `_worker`. The C++
engine calls them through `_adapters` and `_metric`, which validate the results. `_attribute_state`
checkpoints an algorithm's attributes: `_contents` inspects single objects, `_storages` their tensor
memory, and `_object_codec` serializes both. `_shared_state` detects changes to globals and class
attributes, which no checkpoint holds, and asks `_names_in_code` which of them a plug-in reads.
"""

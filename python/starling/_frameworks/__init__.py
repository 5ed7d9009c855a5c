"""The parts of the adapters for Hugging Face, Accelerate, Lightning and Fabric.

Each imports only its own framework. Its private names are listed in the adapter's `_NEEDS`.
`sites` has what they share for site=, and `_worker_files` the files of each worker's checkpoint.
"""

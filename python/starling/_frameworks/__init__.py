"""The parts of the adapters starling.hf, starling.accelerate and starling.lightning.

Each imports only its own framework. Its private names are listed in the adapter's `_NEEDS`.
"""

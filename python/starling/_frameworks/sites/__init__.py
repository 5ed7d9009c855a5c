"""Support for site=, shared by the adapters for Hugging Face, Accelerate, Lightning and Fabric.

A site is an independent job that may join or leave a run at any step. `_site` holds an adapter's
options and wrapped models. `_elastic_loop` drives `DataParallel.steps()` from a framework's own
training loop, and decides when sites average. `_sampler` derives batches from the seed, the site
and the step, so a joining site needs no saved data state. `_loaders` gives that order to a
framework's DataLoader, and lets it seek to any step.
"""

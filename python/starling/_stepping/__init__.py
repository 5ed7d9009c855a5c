"""Turns a script's forward passes, backward passes and step() into the engine's steps.

A `StepMode` hooks into the model and decides when the engine steps: in step() (_mode.py) or during
the backward pass (_overlap.py). It consults `StepGuards` about edited weights, unused parameters
and buffers. `Join` handles uneven inputs, and _replica_drift.py warns of workers whose models
differ. _steps.py implements the steps() iterator, in which `TimedInterval` lets a straggler skip
steps. _schedulers.py finds the learning rate schedulers, and _scheduler_skips.py advances them over
those steps.
"""

"""Training in a script's own loop: starling.DataParallel and starling.Optimizer.

Both inherit their common methods from `TrainingMixin`, which delegates to the model's `Trainings`.
That finds the script's optimizers (_discovery.py), and holds what trains them now. Under
method="auto" it is first a `SynchronousTraining` over torch's DDP, whose `Stages` choose what
follows. Otherwise it is a `Training` for each optimizer, which runs one method on the engine.
Framework adapters go through _handle.py, and `starling doctor` through _outer_state_handle.py and
_prediction.py.
"""

"""Training in a script's own loop: starling.DataParallel and starling.Optimizer.

Both inherit their common methods from `TrainingMixin`, which delegates to the model's `Trainings`.
That finds the script's optimizers (_discovery.py), and holds one of two kinds of training
(_kind.py). Under `SynchronousTraining`, torch averages the gradients through the hook, whose bits
the `Regimes` set. `EngineTrainings` has a `Training` for each optimizer, and runs all else.
Framework adapters go through _handle.py, and `starling doctor` through _outer_state_handle.py and
_prediction.py.
"""

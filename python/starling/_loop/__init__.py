"""Training in a script's own loop: starling.DataParallel and starling.Optimizer.

Both public classes inherit their common methods from `TrainingMixin`, which delegates to the
model's `Trainings`. Each `Training` in that set runs one method on one optimizer's parameters.
Optimizer has exactly one, while DataParallel discovers the script's optimizers (_wrapped.py) and
may start one for each (_per_optimizer.py). Framework adapters go through _handle.py, and
`starling doctor` through _outer_state_handle.py and _prediction.py. A training is built from the
subpackages, which from the bottom up are model, plan, lanes, engine, auto, checkpoints, profiling
and stepping.
"""

"""Drives the C++ engine of one process.

A `Session` owns the plan, the engine and the communicator. It reaches the other workers through a
`Membership`, which is fixed within one job and elastic across sites, where _preemption.py handles
signals. `Stepper` moves the engine through the phases of a step, and counts steps and tokens.
`StateReconciler` adjusts the method's state when the script resumes, loads weights or trains more
parameters. `Averager` builds average() and averaged() on these two. `ModelSync` makes the workers'
weights equal at a start or a resume.
"""

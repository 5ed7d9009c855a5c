"""What method="auto" measures and chooses.

Measuring yields a `Measurement`, which names no method, and cluster/method_choice.h chooses from it
(_choice.py). While the recipe runs, an `AutoTuner` times it and gives the engine's `Timetable` an
interval.
"""

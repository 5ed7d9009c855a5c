"""Starts the program for `train`, `sweep` and `check`, and reads what it has stored."""

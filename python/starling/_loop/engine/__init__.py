"""The engine of one process: its plan, its lifetime, its step and its state."""

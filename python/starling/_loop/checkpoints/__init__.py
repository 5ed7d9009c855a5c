"""Saves and restores a worker's state, for checkpoints and for sites that join."""

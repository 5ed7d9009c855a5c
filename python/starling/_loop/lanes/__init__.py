"""Runs the outer step in lanes."""

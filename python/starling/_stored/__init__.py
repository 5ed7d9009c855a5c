"""Converts what earlier releases have stored, where it is read.

No other part of the package knows of a release. experiments/plan/migration does the same for C++.
"""

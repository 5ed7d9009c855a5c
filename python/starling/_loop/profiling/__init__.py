"""Measures a script's steps, links and methods for `starling advise`."""

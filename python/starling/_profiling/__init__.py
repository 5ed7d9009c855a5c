"""Measures a script's steps, links and methods for `starling advise`.

_profile records a timeline of some training steps. It then has _link_rates benchmark the network
and _method_costs time each candidate method's computation, and writes all results to files.
"""

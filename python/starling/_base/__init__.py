"""What every other unit builds on: errors, configs, torch's private names and work on a GPU.

`_timeline` records the events that the units above report while profile() runs.
"""

"""Runs the outer step in lanes: slices of the model that are exchanged independently.

Lanes let a worker send one model however many processes it has, and let sites with different
numbers of processes train together. `ExchangeLayout` decides whether to use lanes, and which
process owns each. `Lanes` copies weights and state between the model and the lanes' engines, which
`LaneExecutor` runs concurrently. `PendingOuterStep` completes an exchange in flight when one
process saves. `LaneEngine` and `LaneMembers` present all this through the protocols of
_interfaces.py, which the C++ classes implement where there are no lanes. `OuterState` is the copy
of the lanes' state that checkpoints use.
"""

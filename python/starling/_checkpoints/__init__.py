"""Saves and restores a worker's state in checkpoints.

`_saved_state` puts Starling's state into the optimizer's state_dict and takes it out again, and
`_resume` loads it into a training. `_save_planner` and `_load_planner` extend the planners of
torch.distributed.checkpoint, which assumes that the state is equal in all ranks.
"""

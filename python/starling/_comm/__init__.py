"""Workers, and their messages over torch.distributed, with timeouts and deadlock detection."""

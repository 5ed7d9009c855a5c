"""When a script's forward passes, backward passes and step() make the engine's steps."""

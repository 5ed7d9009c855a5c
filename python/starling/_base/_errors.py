"""The exceptions of the package. Each carries the engine's own message."""


class Error(Exception):
    """The base of Starling's exceptions."""


class ConfigError(Error, ValueError):
    """A config, recipe or argument is wrong, or asks for something that is not supported."""


class RunError(Error, RuntimeError):
    """Training failed, for example because a peer died. Divergence is a status, not an error."""

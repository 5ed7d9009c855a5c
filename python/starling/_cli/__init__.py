"""The command `starling`, and those of its subcommands that are written in Python."""

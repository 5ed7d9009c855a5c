"""The plan of a method for one process."""

"""A researcher's package, for a sweep whose runs record its modules."""

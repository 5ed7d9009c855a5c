"""A script's model and torch optimizer, as the engine sees them."""

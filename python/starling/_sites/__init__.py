"""What the frameworks share at a site: its steps, its averages and its examples."""

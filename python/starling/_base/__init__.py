"""What every other unit builds on: errors, configs, torch's private names and work on a GPU."""

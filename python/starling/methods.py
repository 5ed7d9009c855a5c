"""Federated and Byzantine-robust baselines."""

__all__: list[str] = []

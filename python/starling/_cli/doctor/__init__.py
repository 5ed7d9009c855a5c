"""What `starling doctor --gpu` runs. `_cli/_gpu_doctor.py` has its flags and its order.

`_method_checks` compares every recipe with the CPU. `_auto_checks` lists the checks of
method="auto", most of which train a site on the GPU with one on the host (`_loopback`).
`_sync_timing` times such a site for a prediction, and `_report` writes the text for an issue.
"""

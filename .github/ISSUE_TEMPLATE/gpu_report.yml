name: GPU report
description: You have run `starling doctor --gpu`. A report that has passed is welcome too.
title: "GPU report: "
body:
  - type: markdown
    attributes:
      value: >
        Starling is developed without a GPU, so each report tells us something new. Run
        `starling doctor --gpu`, or with several GPUs
        `torchrun --nproc_per_node=gpu -m starling doctor --gpu`.
  - type: textarea
    id: report
    attributes:
      label: The report
      description: >
        Paste the end of the output, from the line "paste from here" on. That part names no host,
        user or path.
      render: text
    validations:
      required: true
  - type: textarea
    id: details
    attributes:
      label: Details of a failure
      description: >
        If the doctor has failed, attach `starling-gpu-report.json`. Read it first, because its
        error message and its NCCL variables may name hosts, users and paths. If the doctor has
        crashed before its report, paste its last lines above.
  - type: textarea
    id: checklist
    attributes:
      label: Your machine and your own runs
      description: >
        Say how the GPUs are connected, and what you saw in any further steps of
        `docs/gpu_checklist.md`.

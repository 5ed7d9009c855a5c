name: Bug report
description: Starling fails, hangs or computes a wrong result.
body:
  - type: markdown
    attributes:
      value: >
        For a vulnerability, follow `SECURITY.md` instead. Never attach a site's folder or a run's
        folder `workers`, because they hold the run's keys.
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
    validations:
      required: true
  - type: textarea
    id: reproduction
    attributes:
      label: How can we reproduce it?
      description: >
        Give the command and the smallest script or config that shows it, with the numbers of
        processes, machines and sites.
    validations:
      required: true
  - type: textarea
    id: output
    attributes:
      label: Output
      description: >
        Begin with the process that failed first. For a run across sites, add the output of
        `starling status --site=FOLDER`.
      render: text
  - type: textarea
    id: installation
    attributes:
      label: Installation
      description: >
        Paste the output of `starling --version` and `starling doctor`, and name the versions of
        torch and of any framework. If the installation fails, name your system and Python.
      render: text
    validations:
      required: true

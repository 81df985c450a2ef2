name: Bug report
description: Keel, one of its tools or a client library does something wrong.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: >
        Do not report a vulnerability here: SECURITY.md says how. If you may have lost data, copy the data
        directories of all members before you try a repair. Remove secrets from everything that you paste.
  - type: textarea
    attributes:
      label: What happened, and what did you expect?
      description: Include the exact error message.
    validations:
      required: true
  - type: textarea
    attributes:
      label: How can we reproduce it?
      description: Give the commands or a short program. For a failed test, give its line that begins with `replay:`.
    validations:
      required: true
  - type: textarea
    attributes:
      label: Versions
      description: Give the output of `keeld --version`, the commit if you built it, your client library, your system, and how you installed Keel.
    validations:
      required: true
  - type: textarea
    attributes:
      label: The cluster
      description: Paste the output of `keelctl status` and `keelctl doctor`, and the flags of the members.
      render: text
  - type: textarea
    attributes:
      label: Logs
      description: Paste each member's log from around that time. Those of `./run up` are `build/cluster/n*/log`.
      render: text

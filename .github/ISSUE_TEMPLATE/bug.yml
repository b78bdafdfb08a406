name: Bug report
description: Report something that doesn't work as documented. For a vulnerability, see SECURITY.md instead.
body:
  - type: textarea
    id: problem
    attributes:
      label: What happened?
      description: Say what you expected, and whether a deploy, a crash, a pause, or a network partition was involved.
    validations:
      required: true
  - type: textarea
    id: reproduction
    attributes:
      label: How can we reproduce it?
      description: Include the worker's class and your `SwarmModule.forRoot()` options, without `secret`, `tls`, or database passwords.
    validations:
      required: true
  - type: textarea
    id: inspect
    attributes:
      label: Output of inspect()
      description: >-
        Inject `SwarmCluster`, and paste the result of `JSON.stringify(cluster.inspect(), null, 2)` from each affected node.
        It contains addresses and may contain worker names, so remove what you can't share.
      render: json
  - type: textarea
    id: logs
    attributes:
      label: Logs
      description: Paste the affected nodes' logs from around that time.
      render: text
  - type: input
    id: versions
    attributes:
      label: Versions
      description: List the versions of nestjs-swarm on all nodes, of Nest, of Node.js or Bun, and of your database and its client.
    validations:
      required: true

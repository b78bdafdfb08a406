name: Set up
description: Installs Node.js and the dependencies, which also builds the library.

inputs:
  node:
    description: The version of Node.js.
    default: '24'

runs:
  using: composite
  steps:
    - uses: actions/setup-node@v6
      with:
        node-version: ${{ inputs.node }}
        cache: npm
    - run: npm ci
      shell: bash

# Everything that a push leaves out: the simulation's scenarios and mutations, the other setups, and the oldest Nest.
name: Nightly

on:
  schedule:
    - cron: '17 1 * * *'
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  list:
    name: List the steps
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v6
      - id: list
        shell: bash
        run: |
          steps=$(.ci/run --list | jq --raw-input . | jq --slurp --compact-output .)
          echo "steps=$steps" >> "$GITHUB_OUTPUT"

  all:
    name: ${{ matrix.step }}
    needs: list
    runs-on: ubuntu-latest
    # A step takes up to 20 minutes, after its servers have been installed.
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/setup
      - run: sudo env "PATH=$PATH" CI=true .ci/run --all ${{ matrix.step }}

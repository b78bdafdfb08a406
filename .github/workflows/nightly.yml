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
  all:
    name: Every combination
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/setup
      - run: sudo env "PATH=$PATH" CI=true .ci/run --all

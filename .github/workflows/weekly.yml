# The suites that take too long for every push.
name: Weekly

on:
  schedule:
    - cron: '17 3 * * 0'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  soak:
    name: Soak test (${{ matrix.suite }})
    runs-on: ubuntu-latest
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        suite:
          [
            deploy,
            upgrade,
            state,
            sleep,
            stored,
            retries,
            tasks,
            collections,
            schedule,
            history,
            overload,
            leaks,
          ]
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/setup
      - run: node test/support/clients/install.mjs
      - run: sudo env "PATH=$PATH" node test/prepare.mjs
      - run: sudo env "PATH=$PATH" CI=true npm run test:soak -- ${{ matrix.suite }}

  simulation:
    name: Simulation
    runs-on: ubuntu-latest
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/setup
      # Each run searches seeds that no earlier run has tried.
      - run: npm run simulate -- --all --seeds 20000 --first $((GITHUB_RUN_NUMBER * 20000 + 1))

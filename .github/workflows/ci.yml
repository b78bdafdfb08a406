name: CI

on:
  push:
  pull_request:

permissions:
  contents: read

jobs:
  test:
    name: Node.js ${{ matrix.node }}
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        node: [20, 22, 24, 26]
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with:
          node-version: ${{ matrix.node }}
      # test/network needs root, iproute2, and nftables. The prometheus package provides promtool, which validates the metrics.
      - run: sudo apt-get update && sudo apt-get install --yes iproute2 nftables prometheus
      # The runner's conda installs MySQL and MongoDB for the tests that crash and partition their servers.
      - run: sudo env "PATH=$PATH" CI=true .ci/run

  # The store contract on the vendors' own images, in the oldest and the latest supported versions.
  databases:
    name: ${{ matrix.mysql }} and ${{ matrix.mongodb }}
    runs-on: ubuntu-latest
    timeout-minutes: 15
    strategy:
      fail-fast: false
      matrix:
        include:
          - { mysql: 'mysql:8.0', mongodb: 'mongo:7' }
          - { mysql: 'mysql:latest', mongodb: 'mongo:8' }
          - { mysql: 'mariadb:latest', mongodb: 'mongo:latest' }
    services:
      mysql:
        image: ${{ matrix.mysql }}
        env:
          MYSQL_ROOT_PASSWORD: test
          MYSQL_DATABASE: app
        ports: ['3306:3306']
      mongodb:
        image: ${{ matrix.mongodb }}
        ports: ['27017:27017']
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with:
          node-version: 24
      - run: npm ci && node test/clients/install.mjs
      - run: npx vitest run --project=processes test/e2e/stores/services.spec.ts
        env:
          TEST_MYSQL_URL: mysql://root:test@127.0.0.1:3306/app
          TEST_MONGODB_URL: mongodb://127.0.0.1:27017/app

# Tests run as root, because test/prepare.mjs installs their servers, and partitions need network namespaces.
name: CI

on:
  push:
    # A release tag runs these jobs through release.yml.
    branches: ['**']
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  lint:
    name: Lint and types
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/setup
      - run: npm run lint
      - run: npm run typecheck

  quick:
    name: Quick tests on Node.js ${{ matrix.node }}
    runs-on: ubuntu-latest
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        node: [20, 22, 24, 26]
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/setup
        with:
          node: ${{ matrix.node }}
      - run: sudo env "PATH=$PATH" CI=true npm test
      - run: npm run counts

  slow:
    name: Slow tests
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/setup
      - run: sudo env "PATH=$PATH" CI=true npm run test:full

  network:
    name: Network tests with long outages
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/setup
      - run: sudo env "PATH=$PATH" CI=true npm run test:network

  nest:
    name: The newest Nest
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/setup
      - run: sudo env "PATH=$PATH" node test/prepare.mjs --quick
      - run: npm run test:nest -- newest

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
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/setup
      - run: node test/support/clients/install.mjs
      # The tests of entries need a replica set, and a service container takes no arguments.
      - name: Start MongoDB
        run: |
          docker run --detach --name mongodb --publish 27017:27017 ${{ matrix.mongodb }} --replSet rs0
          timeout 120 sh -c 'until docker exec mongodb mongosh --quiet --eval "$0"; do sleep 1; done' \
            'rs.initiate({ _id: "rs0", members: [{ _id: 0, host: "127.0.0.1:27017" }] })'
      - run: npx vitest run --project=processes test/e2e/stores/services.spec.ts
        env:
          TEST_MYSQL_URL: mysql://root:test@127.0.0.1:3306/app
          TEST_MONGODB_URL: mongodb://127.0.0.1:27017/app?replicaSet=rs0

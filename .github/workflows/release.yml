# Publishes a version tag to npm. CONTRIBUTING.md has the setup and the steps.
name: Release

on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+']

permissions:
  contents: read

concurrency: release

jobs:
  pack:
    name: Check the tag, and pack
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v6
      - name: Check the version, the changelog, and the repository field
        run: |
          fail() { echo "::error::$1"; exit 1; }
          version=${GITHUB_REF_NAME#v}
          [ "$(jq -r .version package.json)" = "$version" ] || fail "package.json doesn't have version $version"
          grep -qE "^## \[$version\] - [0-9]{4}-[0-9]{2}-[0-9]{2}$" CHANGELOG.md || fail "CHANGELOG.md has no date for $version"
          jq .repository package.json | grep -qF "$GITHUB_REPOSITORY" || fail "The repository in package.json must be $GITHUB_REPOSITORY"
      - uses: ./.github/actions/setup
      - run: npm pack
      - uses: actions/upload-artifact@v6
        with:
          name: package
          path: nestjs-swarm-*.tgz
          if-no-files-found: error

  test:
    name: CI
    needs: pack
    uses: ./.github/workflows/ci.yml

  combinations:
    name: Every combination
    needs: pack
    uses: ./.github/workflows/nightly.yml

  # Only this job may publish, so it runs none of the repository's code or dependencies.
  publish:
    name: Publish
    needs: [pack, test, combinations]
    runs-on: ubuntu-latest
    timeout-minutes: 10
    environment: npm
    permissions:
      id-token: write # For provenance and trusted publishing
    steps:
      - uses: actions/setup-node@v6
        with:
          node-version: 24 # Trusted publishing needs npm 11.5.1 or later.
      - uses: actions/download-artifact@v7
        with:
          name: package
      - run: |
          registry=$(npm config get registry)
          npm config set "${registry#https:}:_authToken" "$NODE_AUTH_TOKEN"
          npm publish ./nestjs-swarm-*.tgz --provenance --access public
        env:
          # Needed only until the package has a trusted publisher.
          NODE_AUTH_TOKEN: ${{ secrets.NPM_TOKEN }}

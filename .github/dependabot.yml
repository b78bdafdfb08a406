version: 2

updates:
  - package-ecosystem: npm
    directories: ['/', '/sample/05-shared-document', '/sample/06-agent-chat']
    schedule:
      interval: monthly
    # A raised peer range would drop support for versions that users still run.
    versioning-strategy: increase-if-necessary
    groups:
      minor-updates:
        update-types: [minor, patch]

  - package-ecosystem: github-actions
    directories: ['/', '/.github/actions/setup']
    schedule:
      interval: monthly

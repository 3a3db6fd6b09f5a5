# The second test tier. .ci/run installs the peer programs, then runs `npm test` and
# `npm run test:full`.
name: Full tests

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: full-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  full:
    name: .ci/run
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      # The upgrade tests build earlier releases from the git history.
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 20
          cache: npm
      - run: .ci/run

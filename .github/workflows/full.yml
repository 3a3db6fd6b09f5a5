# The second test tier. .ci/run installs the peer programs, then runs `npm test` and
# `npm run test:full`, and builds the documentation site.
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
    # .ci/install needs Debian: Ubuntu ships Chromium only as a snap.
    container:
      image: node:26-bookworm
      options: --init
    timeout-minutes: 90
    steps:
      # The upgrade tests build earlier releases from the git history.
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      # With micromamba, .ci/install also gets Redis 8.8, Kvrocks and Celery.
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/run

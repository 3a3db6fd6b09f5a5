# The release tier, with one job for each part. On the schedule, each part repeats for an hour with
# higher counts. It publishes nothing; see RELEASING.md.
name: Release tests

on:
  schedule:
    - cron: "17 2 * * *"
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  part:
    name: ${{ matrix.part }}
    runs-on: ubuntu-24.04
    # .ci/install needs Debian: Ubuntu ships Chromium only as a snap.
    container:
      image: node:26-bookworm
      options: --init
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        # Keep this in step with `npm run test:release -- --list`. The part `image` needs mounts, which
        # this container does not allow, so image.yml runs the image under Docker instead.
        part:
          - full
          - simulator
          - disk-engine
          - four-shards
          - five-nodes
          - job-queues
          - wine
          - nemesis # runs every profile in sim/nemesis/profiles.ts
          - upgrade
          - redis-suite
          - package
    steps:
      # The upgrade tests build earlier releases from the git history.
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      # With micromamba, .ci/install also gets Redis 8.8, Kvrocks and Celery.
      - uses: mamba-org/setup-micromamba@v2
      - run: npm ci
      - run: .ci/install --release
      - run: npm run test:nightly -- 60 ${{ matrix.part }}
        if: ${{ github.event_name == 'schedule' }}
      - run: npm run test:release -- ${{ matrix.part }}
        if: ${{ github.event_name != 'schedule' }}
      - name: Keep the results
        if: ${{ !cancelled() && github.event_name != 'schedule' }}
        uses: actions/upload-artifact@v4
        with:
          name: release-${{ matrix.part }}
          path: .build/release/
          include-hidden-files: true

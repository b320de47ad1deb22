name: Deep

on:
  schedule:
    - cron: '23 2 * * 0'
  workflow_dispatch:
    inputs:
      first-seed:
        description: The first seed of an earlier run, to repeat that run
        required: false

permissions:
  contents: read

jobs:
  deep:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      # .ci/run installs Debian's packages.
      image: node:26-bookworm
      # Tests kill processes, whose children must be reaped.
      options: --init
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      # The checkout belongs to another user than the container's.
      - run: git config --global --add safe.directory '*'
      - run: .ci/run --deep
        env:
          TROUPE_FIRST_SEED: ${{ inputs.first-seed }}
      - uses: actions/upload-artifact@v7
        if: ${{ failure() }}
        with:
          name: replay-files
          path: node_modules/.troupe/simulations
          include-hidden-files: true
          if-no-files-found: ignore

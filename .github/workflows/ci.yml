# Runs the gate, `.ci/run`, on GitHub Actions.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.head_ref || github.sha }}
  cancel-in-progress: true

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The gate needs Debian and root. Its tests create network namespaces, mount disks and trace processes.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
      # Otherwise the container would not see the loop devices that the tests create.
      volumes: ["/dev:/dev"]
    steps:
      - uses: actions/checkout@v5
        with:
          # The gate builds earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Install Python, and let root use the clone
        run: |
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends procps python3 python3-venv
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run

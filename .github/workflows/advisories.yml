# Checks the dependencies against the RustSec advisories. It also runs each day, because an advisory needs no commit.
name: Advisories

on:
  push:
    branches: [main]
  pull_request:
    paths: ["**/Cargo.toml", Cargo.lock, deny.toml]
  schedule:
    - cron: "17 5 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: |
          source .ci/tools.sh
          conda_forge cargo-deny=0.19.0
          cargo deny --locked check advisories

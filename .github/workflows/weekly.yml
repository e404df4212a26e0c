# Repeats the stages of `.ci/long` on which CLAIMS.md and README rest, each in a job of its own.
name: Weekly

on:
  schedule:
    - cron: "43 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    name: ${{ matrix.stage }}
    strategy:
      fail-fast: false
      matrix:
        # `everything` is every slice of `check --all`, with the mutants. `checker` has the searches that the gate skips.
        stage:
          [everything, checker, reductions, stalls, mutation, seeds, actor-scenarios, actor-families, actor-five, actor-any-network, actor-symbolic, actor-mutants, actor-deep, actor-recipe, outside, lean, campaign]
    runs-on: ubuntu-24.04
    # More than the budgets that `.ci/long` gives any of these stages and its build.
    timeout-minutes: 200
    # The stages need Debian and root. The campaign creates network namespaces and mounts disks.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
      # Otherwise the container would not see the loop devices that the campaign's disks create.
      volumes: ["/dev:/dev"]
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # In `outside`, Cargo fetches from this clone, which must not be shallow.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Install Python, and let root use the clone
        run: |
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends procps python3 python3-venv
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/long "$STAGE"
        env:
          STAGE: ${{ matrix.stage }}
      - name: Keep the logs of a failed campaign's nodes
        if: failure() && matrix.stage == 'campaign'
        uses: actions/upload-artifact@v6
        with:
          name: campaign
          path: /tmp/quorate-campaign-*/*.log

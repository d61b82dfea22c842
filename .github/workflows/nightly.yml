# Runs the compat, e2e and robustness tiers, with one job per variant of a suite. test/README.md describes the tiers.
name: Nightly

on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with:
          node-version: 26
          cache: npm
      - id: list
        run: |
          jobs=$(node scripts/ensure.mjs test/tiers/nightly-jobs.ts)
          echo "jobs=$jobs" >>"$GITHUB_OUTPUT"

  suite:
    name: ${{ matrix.suite }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        include: ${{ fromJSON(needs.list.outputs.jobs) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # several suites build a released version from the history
          persist-credentials: false
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with:
          node-version: 26
          cache: npm
      - uses: actions/setup-go@d8cbb8045d7f43706b9177cceb36c1f91a6644d5 # v7.1.0
        with:
          go-version: stable
          cache: false
      - run: .ci/install-suite-tools
      - if: startsWith(matrix.suite, 'k0s')
        run: .ci/install-k0s
      - run: npm run compile
      - if: matrix.needsRelease
        run: npm run release -- --target linux-amd64
      # Several suites need root to create network namespaces, mount file systems or run containers.
      - env:
          SUITE: ${{ matrix.suite }}
        run: |
          read -ra words <<<"$SUITE"
          sudo --preserve-env env "PATH=$PATH" npm run suite -- "${words[@]}"

# Runs the suites that are too long for .ci/run. test/README.md describes what each one verifies and requires.
name: Nightly

on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  suite:
    name: ${{ matrix.suite }}
    strategy:
      fail-fast: false
      matrix:
        # `suite` is the name and its options. `apt` lists packages that the runner lacks. `release` builds dist/release first.
        include:
          - suite: admission
          - suite: availability --only churn,patroni,full-disk,catching-up,restart-without-peers,halted
            apt: haproxy protobuf-compiler libprotobuf-dev
            micromamba: true
          - suite: availability --only partition,leader-partition,inbound-partition,outbound-partition,slow-disk
            apt: haproxy protobuf-compiler libprotobuf-dev
          - suite: availability --only stalled-disk,frozen,defragmentation,memory-limit,rolling-restart,mixed
            apt: haproxy protobuf-compiler libprotobuf-dev
          - suite: backup
            apt: rclone fuse3
          - suite: browser
            apt: libnss3-tools postgresql
          - suite: chart
          - suite: clients
            micromamba: true
          - suite: clone
          - suite: configurations
          - suite: conformance
          - suite: conformance --etcd-suite
          - suite: conformance --etcd-suite --shared-log
            apt: postgresql
          - suite: conformance --etcd-e2e
          - suite: crash
            apt: strace
          - suite: crash --only recovery
          - suite: crash --only wal --kills 30
          - suite: crash --only full,budget
            apt: postgresql
          - suite: ctl
          - suite: deb
            apt: debootstrap debian-archive-keyring
            release: true
          - suite: differential --minutes 10
          - suite: differential --only thresholds --minutes 10
          - suite: docker
            apt: docker-compose podman
          - suite: faults --minutes 30
          - suite: faults --only self-healing
          - suite: faults --shared-log --minutes 30
            apt: postgresql
          - suite: faults --witness etcd --minutes 15
          - suite: faults --witness s3 --minutes 15
          - suite: fuzz
          - suite: fuzz --build aot
          - suite: fuzz --build hardened
          - suite: growth
          - suite: hosts
            apt: libfaketime
          - suite: image
            apt: skopeo docker-registry
            release: true
          - suite: kubelet
            apt: conntrack containernetworking-plugins postgresql
            micromamba: true
          - suite: kubernetes
          - suite: leases
          - suite: limits
          - suite: memory
          - suite: memory --load capacity
          - suite: newcomer
            apt: debootstrap debian-archive-keyring
            release: true
          - suite: package
            apt: qemu-user-static debian-archive-keyring
          - suite: postgres
            apt: postgresql pgbouncer pgpool2
          - suite: power
            apt: fuse3
          - suite: power-cut --kernel linux-image-generic
          - suite: power-cut --kernel linux-image-generic --bugs
          - suite: readme
            apt: postgresql
          - suite: runtimes --latest --all
          - suite: runtimes --oldest
          - suite: sim --minutes 30
          - suite: sim --auto --minutes 10
          - suite: sim --lost-tails --minutes 10
          - suite: sim --shared-log --minutes 10
          - suite: sim --witness --minutes 10
          - suite: sim --witness --auto --minutes 10
          - suite: sim --operator --minutes 10
          - suite: sim --bugs
          - suite: soak
          - suite: start-up --only state --sample 25
          - suite: start-up --only sequence
          - suite: start-up --bugs
          - suite: systemd
            apt: debootstrap debian-archive-keyring systemd-container
          - suite: tla
          - suite: tooling
            micromamba: true
          - suite: transactions
          - suite: typed-client
          - suite: upgrade
          - suite: witness
          - suite: x509
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          fetch-depth: 0 # the upgrade suite builds a released version from the history
          persist-credentials: false
      - uses: actions/setup-node@a0853c24544627f65ddf259abe73b1d18a591444 # v5.0.0
        with:
          node-version: 24
          cache: npm
      - uses: actions/setup-go@924ae3a1cded613372ab5595356fb5720e22ba16 # v6.5.0
        with:
          go-version: stable
          cache: false
      - if: matrix.apt
        run: sudo apt-get update && sudo apt-get install --yes ${{ matrix.apt }}
      - if: matrix.micromamba
        run: |
          "$CONDA/bin/conda" create --yes --prefix "$RUNNER_TEMP/mamba" --override-channels --channel conda-forge micromamba
          sudo ln --symbolic "$RUNNER_TEMP/mamba/bin/micromamba" /usr/local/bin/micromamba
      - run: npm run compile
      - if: matrix.release
        run: npm run release -- --target linux-amd64
      # Several suites need root to create network namespaces, mount file systems or run containers.
      - run: sudo --preserve-env env "PATH=$PATH" npm run suite -- ${{ matrix.suite }}

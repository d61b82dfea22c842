# Builds, tests and signs the artifacts of a version tag, and attaches them to a draft release. See
# docs/internals/releasing.md. A manual run is a rehearsal, and stops before the signature.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  # Bun cannot cross-compile machine code, and its compiler is experimental, so each platform builds and tests its own binary.
  native:
    name: ${{ matrix.target }}
    strategy:
      fail-fast: false
      matrix:
        # scripts/release/native.ts lists the same targets, and verifies their files.
        include:
          - target: linux-amd64
            runner: ubuntu-24.04
          - target: linux-arm64
            runner: ubuntu-24.04-arm
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with:
          node-version: 26
          package-manager-cache: false
      - uses: actions/setup-go@d8cbb8045d7f43706b9177cceb36c1f91a6644d5 # v7.1.0
        with:
          go-version: stable
          cache: false
      - run: sudo apt-get update && sudo apt-get install --yes fuse3 qemu-user-static
      - name: Build and record the binary
        run: |
          npm run compile -- --aot --outfile dist/native/etcd --metafile dist/native/meta.json
          ln dist/native/etcd dist/etclite
          cd dist/native
          { ./etcd --version; sha256sum etcd meta.json; } >build.txt
      - name: Run the compiler's verifier, and fuzz with its checks
        run: npm run suite -- fuzz --build hardened --minutes 0.5
      - run: npm run suite -- compiled
      - name: Allow the user namespaces of the next suite, which Ubuntu's AppArmor restricts
        run: sudo sysctl --write kernel.apparmor_restrict_unprivileged_userns=0
      - run: npm run suite -- conformance --etcd-suite
      - run: npm run suite -- differential --minutes 5
      - run: npm run suite -- crash
      - run: npm run suite -- faults --minutes 5
      - name: Run the power suite, which would skip its checks without FUSE
        shell: bash # sets pipefail
        run: |
          sudo --preserve-env env "PATH=$PATH" npm run suite -- power | tee power.log
          if grep '^SKIP' power.log; then exit 1; fi
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with:
          name: ${{ matrix.target }}
          path: dist/native
          if-no-files-found: error

  candidate:
    needs: [ci, native]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # the systemd and docker suites build a released version from the history
          persist-credentials: false
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with:
          node-version: 26
          package-manager-cache: false
      - uses: actions/setup-go@d8cbb8045d7f43706b9177cceb36c1f91a6644d5 # v7.1.0
        with:
          go-version: stable
          cache: false
      - name: Check that the tag matches package.json
        if: github.ref_type == 'tag'
        run: test "$GITHUB_REF_NAME" = "v$(jq --raw-output .version package.json)"
      - run: |
          sudo apt-get update
          sudo apt-get install --yes debootstrap debian-archive-keyring systemd-container podman
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with:
          pattern: linux-*
          path: dist/native
      - name: Build twice and compare
        run: npm run release -- --native dist/native --check
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with:
          name: candidate
          path: dist/release
          if-no-files-found: error
      - run: npm run compile -- --no-aot # a suite does not start without dist/etclite
      - run: sudo --preserve-env env "PATH=$PATH" npm run suite -- systemd --file dist/release/*_amd64.deb --only '^(package|runbook)'
      - run: sudo --preserve-env env "PATH=$PATH" npm run suite -- docker --image dist/release/*-image-linux-amd64.tar

  # The suites run many third-party tools as root, so this job has no access to the key, and passes on only its report.
  prove:
    needs: candidate
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # several suites build a released version from the history
          persist-credentials: false
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with:
          node-version: 26
          package-manager-cache: false
      - uses: actions/setup-go@d8cbb8045d7f43706b9177cceb36c1f91a6644d5 # v7.1.0
        with:
          go-version: stable
          cache: false
      - run: .ci/install-suite-tools
      - run: .ci/install-k0s
      - run: node scripts/ensure.mjs
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with:
          name: candidate
          path: dist/release
      - run: sudo --preserve-env env "PATH=$PATH" npm run prove
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with:
          name: proof
          path: dist/release/PROOF.*
          if-no-files-found: error
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        if: failure()
        with:
          name: proof-logs-${{ github.run_attempt }}
          path: .scratch/prove
          include-hidden-files: true

  release:
    if: github.event_name == 'push'
    needs: prove
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with:
          node-version: 26
          package-manager-cache: false
      - name: Install dependencies before the signing key is available
        run: node scripts/ensure.mjs
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with:
          name: candidate
          path: dist/release
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with:
          name: proof
          path: dist/proof
      - name: Take only the report, so that the proof cannot replace an artifact
        run: cp dist/proof/PROOF.json dist/proof/PROOF.md dist/release/
      - name: Check the report against the binaries, and sign
        env:
          SIGNING_KEY: ${{ secrets.SIGNING_KEY }}
          ETCLITE_SIGNING_KEY: ${{ runner.temp }}/signing-key
        run: |
          trap 'rm -f "$ETCLITE_SIGNING_KEY"' EXIT
          (umask 077 && printf '%s\n' "${SIGNING_KEY:?set the SIGNING_KEY secret}" >"$ETCLITE_SIGNING_KEY")
          unset SIGNING_KEY
          npm run release -- --finish
      - name: Create a draft release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release create "$GITHUB_REF_NAME" dist/release/* --draft --verify-tag \
            --title "etclite $GITHUB_REF_NAME" --notes-file dist/release/RELEASE-NOTES.md

# Builds, tests and signs the artifacts of a version tag, and attaches them to a draft release. See CONTRIBUTING.md.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  release:
    needs: ci
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      - uses: actions/setup-node@a0853c24544627f65ddf259abe73b1d18a591444 # v5.0.0
        with:
          node-version: 24
          package-manager-cache: false
      - uses: actions/setup-go@924ae3a1cded613372ab5595356fb5720e22ba16 # v6.5.0
        with:
          go-version: stable
          cache: false
      - name: Check that the tag matches package.json
        run: test "$GITHUB_REF_NAME" = "v$(jq --raw-output .version package.json)"
      - name: Install dependencies before the signing key is available
        run: |
          node scripts/ensure.mjs
          sudo apt-get update
          sudo apt-get install --yes debootstrap debian-archive-keyring umoci skopeo docker-registry
      - name: Build twice, compare and sign
        env:
          SIGNING_KEY: ${{ secrets.SIGNING_KEY }}
          ETCLITE_SIGNING_KEY: ${{ runner.temp }}/signing-key
        run: |
          trap 'rm -f "$ETCLITE_SIGNING_KEY"' EXIT
          (umask 077 && printf '%s\n' "${SIGNING_KEY:?set the SIGNING_KEY secret}" >"$ETCLITE_SIGNING_KEY")
          unset SIGNING_KEY
          npm run release -- --check
      - run: sudo --preserve-env env "PATH=$PATH" npm run suite -- deb
      - run: sudo --preserve-env env "PATH=$PATH" npm run suite -- image
      - name: Create a draft release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release create "$GITHUB_REF_NAME" dist/release/* --draft --verify-tag \
            --title "etclite $GITHUB_REF_NAME" --notes-file dist/release/RELEASE-NOTES.md

#!/usr/bin/env bash
# kine 0.17.10 removes the percent-encoding from its --endpoint before it parses that URL. A correctly encoded PostgreSQL
# password with a slash is then rejected, with the advice to use percent-encoding. The password must be encoded twice.
# kine 0.17.8 did not decode it first.
#
# Requires Go, and no PostgreSQL. Observed on 2027-01-04 with kine 0.17.10:
#   encoded once: rejected
#   encoded twice: tries to connect
set -euo pipefail
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"
export GOTOOLCHAIN=auto
{
  go mod init finding
  go get -tool github.com/k3s-io/kine@v0.17.10
  go build -trimpath -o kine github.com/k3s-io/kine
} 2>build.log || { cat build.log; exit 1; }

# Nothing listens on port 1, and kine keeps trying, so it is stopped after its first attempt.
outcome() {
  : >kine.log
  ./kine --endpoint "postgres://user:$1@127.0.0.1:1/kine" --listen-address 127.0.0.1:0 --metrics-bind-address 0 >kine.log 2>&1 &
  for _ in $(seq 300); do
    grep -q 'use percent-encoding\|connection refused' kine.log && break
    sleep 0.1
  done
  kill $! 2>/dev/null || true
  if grep -q 'use percent-encoding' kine.log; then
    echo rejected
  elif grep -q 'connection refused' kine.log; then
    echo 'tries to connect'
  fi
}

observed="encoded once: $(outcome 'left%2Fright')
encoded twice: $(outcome 'left%252Fright')"
echo "$observed"
[ "$observed" = $'encoded once: rejected\nencoded twice: tries to connect' ] || { echo "the behaviour has changed"; exit 1; }

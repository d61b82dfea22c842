/** A guarantee in docs/reference/reliability.md and the command that tests it. */

export interface Guarantee {
  readonly statement: string;
  /** How it is tested. */
  readonly method: string;
  /** A command that several guarantees share runs only once. */
  readonly command: string;
  /** Extracts the figures from the command's output. Its groups replace `$1`, `$2` and so on in `summary`. */
  readonly pattern: RegExp;
  readonly summary: string;
}

const tests = { pattern: /^ *(\d+) pass$/m, summary: "$1 tests" } as const;

export const guarantees: readonly Guarantee[] = [
  {
    statement: "Acknowledged writes survive a crash.",
    method: "The server is killed at random times while 48 clients write.",
    command: "npm run suite -- crash --only kill",
    pattern: /^(\d+) kills.*; (\d+) operations acknowledged/m,
    summary: "$1 kills, $2 acknowledged operations",
  },
  {
    statement: "Acknowledged writes survive a power failure.",
    method:
      "A test file system drops or tears unsynced writes to the WAL, the database, snapshots and a data directory being migrated from etcd.",
    command: "npm run suite -- power",
    pattern: /^(\d+) power failures lost no/m,
    summary: "$1 power failures",
  },
  {
    statement: "Corrupt data is reported and never served.",
    method:
      "Bytes in the data files are modified, both at random offsets and sequentially, and the WAL is truncated.",
    command: "npm run suite -- crash --only damage,sweep",
    pattern: /^(\d+) passed/m,
    summary: "$1 kinds of corruption",
  },
  {
    statement: "Members follow the Raft protocol.",
    method: "Traces of simulated clusters are validated against etcd's TLA+ specification.",
    command: "npm run suite -- tla --traces 300",
    pattern: /^PASS (\d+) of \d+ traces are allowed[\s\S]*^(\d+) injected bugs were rejected/m,
    summary: "$1 traces accepted, $2 injected bugs detected",
  },
  {
    statement: "Reads and writes are linearizable. Watches are complete and in order.",
    method:
      "Three members are killed, paused and partitioned. etclite's checker verifies all calls and events, and Porcupine verifies the calls independently.",
    command: "npm run suite -- faults --minutes 10",
    pattern:
      /^linearizable: (\d+) calls to (\d+) keys; watch streams (\d+)[\s\S]*^porcupine accepts (\d+).*\nporcupine rejects (\d+)/m,
    summary:
      "$1 calls to $2 keys, $3 watches; Porcupine accepted $4 keys and detected $5 injected stale reads",
  },
  {
    statement: "Multi-key transactions are strictly serializable.",
    method:
      "The same faults plus full disks, on one and three members; half of the runs include a real etcd member. adya checks the histories with Elle's method.",
    command: "npm run suite -- transactions",
    pattern: /^(\d+) transactions were checked in (\d+) runs; (\d+) injected/m,
    summary: "$1 transactions in $2 runs, $3 injected stale reads and lost appends detected",
  },
  {
    statement: "A lease never expires early.",
    method: "Simulated clusters run with injected faults and clock drift.",
    command: "npm run suite -- sim --minutes 20",
    pattern: /^seeds from \d+: (\d+), [\s\S]*leaseExpiries (\d+)/m,
    summary: "$1 clusters, $2 expired leases",
  },
  {
    statement: "A successful Lock call means that the caller holds the lock.",
    method:
      "On a single member, leases expire or are revoked and calls are cancelled while callers wait for the lock.",
    command: "bun test ./src/api/grpc/lock ./src/api/grpc/election",
    ...tests,
  },
  {
    statement: "Misbehaving clients and peers use bounded memory and CPU time.",
    method: "Tests leave responses unread, flood the server with frames and send malformed streams.",
    command:
      "bun test ./test/integration/responses ./src/api/peer/hostile.test.ts ./src/api/peer/streams ./src/transport/http2",
    ...tests,
  },
  {
    statement: "Malformed input causes no crash, hang or unbounded memory use.",
    method: "Frames, requests, files and settings are fuzzed until coverage stops growing.",
    command: "npm run suite -- fuzz --minutes 30 --quiet 5 --continue",
    pattern: /^(\d+) inputs without a failure\n(\d+) passed/m,
    summary: "$1 inputs to $2 targets",
  },
  {
    statement: "The tests detect etcd's past bugs.",
    method: "An equivalent of [each bug](../../test/sim/etcd-bugs/RESULTS.md) is injected.",
    command: "npm run suite -- sim --bugs",
    pattern: /^found (\d+) of (\d+)$/m,
    summary: "$1 of $2 detected",
  },
  {
    statement: "Responses match etcd's.",
    method: "Random requests are sent to both etcd and etclite, and the responses are compared byte by byte.",
    command: "npm run suite -- differential --minutes 10",
    pattern: /^(\d+) seeds, (\d+) calls/m,
    summary: "$2 calls",
  },
  {
    statement: "Rolling upgrades and rollbacks work.",
    method: "Three members are upgraded from 0.1.0 and rolled back, one at a time, while clients write.",
    command: "npm run suite -- upgrade",
    pattern: /^operations completed (\d+)/m,
    summary: "$1 calls",
  },
];

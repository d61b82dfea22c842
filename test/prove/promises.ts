/** A guarantee in docs/reliability.md and the command that tests it. */

export interface Guarantee {
  readonly promise: string;
  /** How it is tested. */
  readonly how: string;
  /** A command that several guarantees share runs only once. */
  readonly command: string;
  /** Extracts the figures from the command's output. Its groups replace `$1`, `$2` and so on in `words`. */
  readonly pattern: RegExp;
  readonly words: string;
}

const tests = { pattern: /^ *(\d+) pass$/m, words: "$1 tests" } as const;

export const promises: readonly Guarantee[] = [
  {
    promise: "What was acknowledged is there after a crash.",
    how: "The server is killed at random instants while 48 clients write.",
    command: "npm run suite -- crash --only kill",
    pattern: /^(\d+) kills.*; (\d+) operations acknowledged/m,
    words: "$1 kills, $2 acknowledged operations",
  },
  {
    promise: "What was acknowledged is there after a loss of power.",
    how: "A file system forgets or tears what was not synced: log, store, snapshots, a folder that is taken over from etcd.",
    command: "npm run suite -- power",
    pattern: /^(\d+) losses of power took nothing/m,
    words: "$1 losses of power",
  },
  {
    promise: "Changed data are reported, and never served.",
    how: "Bytes of the files are changed, at random places and one after the other, and logs are cut off.",
    command: "npm run suite -- crash --only damage,sweep",
    pattern: /^(\d+) passed/m,
    words: "$1 kinds of damage",
  },
  {
    promise: "Members agree by the rules of Raft.",
    how: "etcd's own TLA+ specification judges what the members of simulated clusters do.",
    command: "npm run suite -- specification --traces 300",
    pattern: /^PASS (\d+) of \d+ traces are allowed[\s\S]*^(\d+) injected bugs were rejected/m,
    words: "$1 traces allowed, $2 planted bugs refused",
  },
  {
    promise: "Reads and writes are linearizable. Watches are complete and in order.",
    how: "Three members are killed, paused and cut off from each other. A checker of ours judges all calls and events, and porcupine judges the calls again.",
    command: "npm run suite -- faults --minutes 10",
    pattern:
      /^linearizable: (\d+) calls to (\d+) keys; watch streams (\d+)[\s\S]*^porcupine accepts (\d+).*\nporcupine refuses (\d+)/m,
    words: "$1 calls to $2 keys, $3 watches; porcupine accepted $4 keys and refused $5 planted stale reads",
  },
  {
    promise: "Transactions on several keys are strictly serializable.",
    how: "The same faults and full disks, on one member and on three, half of the runs with a real etcd among them. adya judges, by Elle's method.",
    command: "npm run suite -- transactions",
    pattern: /^(\d+) transactions were judged in (\d+) runs; (\d+) planted/m,
    words: "$1 transactions in $2 runs, $3 planted stale reads and lost appends refused",
  },
  {
    promise: "A lease never ends before its time.",
    how: "Simulated clusters under faults, with clocks that run apart.",
    command: "npm run suite -- sim --minutes 20",
    pattern: /^seeds from \d+: (\d+), [\s\S]*leaseExpiries (\d+)/m,
    words: "$1 clusters, $2 leases that ended",
  },
  {
    promise: "Who is told that it holds a lock holds it.",
    how: "Leases end and calls are cancelled while callers wait, on one member.",
    command: "bun test ./src/rpc/lock ./src/rpc/election",
    ...tests,
  },
  {
    promise: "Clients and members that misbehave get a bounded share of memory and time.",
    how: "Answers that nobody reads, floods of frames, malformed streams.",
    command:
      "bun test ./test/integration/responses ./src/peers/hostile.test.ts ./src/peers/streams ./src/transport/http2",
    ...tests,
  },
  {
    promise: "Broken input makes nothing crash, hang or grow.",
    how: "Frames, requests, files and settings are changed for as long as that reaches new code.",
    command: "npm run suite -- fuzz --minutes 30 --quiet 5 --continue",
    pattern: /^(\d+) inputs without a fault\n(\d+) passed/m,
    words: "$1 inputs of $2 kinds",
  },
  {
    promise: "The tests find the bugs that etcd had.",
    how: "Each is put in on purpose: [the list](#mistakes-that-others-made).",
    command: "npm run suite -- sim --bugs",
    pattern: /^found (\d+) of (\d+)$/m,
    words: "$1 of $2 found",
  },
  {
    promise: "Answers are etcd's.",
    how: "Random calls go to a real etcd and to etclite, and the answers are compared byte by byte.",
    command: "npm run suite -- differential --minutes 10",
    pattern: /^(\d+) seeds, (\d+) calls/m,
    words: "$2 calls",
  },
  {
    promise: "Members can go to this version and back one by one.",
    how: "Three members of 0.1.0 do, while clients write.",
    command: "npm run suite -- upgrade",
    pattern: /^operations answered (\d+)/m,
    words: "$1 calls on the way",
  },
];

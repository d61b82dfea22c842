/** The guarantees in docs/reference/reliability.md. Each command must end within an hour on two cores. */

export interface Guarantee {
  /** Unique. */
  readonly title: string;
  readonly statement: string;
  /** How it is tested. */
  readonly method: string;
  /** Unique, and split at spaces. */
  readonly command: string;
  /** Extracts the figures from the command's output. Its groups replace `$1`, `$2` and so on in `summary`. */
  readonly pattern: RegExp;
  readonly summary: string;
  /**
   * What the command tests. By default that is the candidate's binary, which it receives as `--server`. Simulations, model checkers and
   * unit tests run the "source" of the work tree. A suite that injects bugs compiles a "patched source", but takes `--server` too.
   */
  readonly subject?: "binary" | "JIT binary" | "source" | "patched source";
  /**
   * By default, one command runs per core, and the `long` ones start first. A `background` command has a low priority and uses the CPU
   * time that those leave. The others assert on latency and run afterwards: the `light` ones mostly wait, and run together.
   */
  readonly schedule?: "long" | "background" | "light" | "alone";
}

const suite = (args: string): string => `npm run suite -- ${args}`;

const tests = { pattern: /^ *(\d+) pass$/m, summary: "$1 tests passed", subject: "source" } as const;
const checks = (what: string) => ({ pattern: /^(\d+) passed, 0 failed$/m, summary: `$1 ${what} passed` });
const linearizable = {
  pattern: /^linearizable: (\d+) calls[\s\S]*^porcupine accepts \d+.*\nporcupine rejects \d+/m,
  summary: "$1 calls under faults were linearizable",
} as const;
const simulated = {
  pattern: /^seeds from \d+: (\d+), failed 0/m,
  summary: "$1 simulated clusters passed",
  subject: "source",
} as const;

function onKubernetes(mode: string, flag: string, faults: string): Guarantee[] {
  const describedOnce = (method: string) => (mode === "Raft" ? method : "As for Raft.");
  return [
    {
      title: `Kubernetes storage, ${mode}`,
      statement: "Kubernetes can store its objects.",
      method: describedOnce("The storage tests of k8s.io/apiserver run without retries."),
      command: suite(`kubernetes ${flag}--only storage`),
      pattern: /storage tests v0\.(\d+)\.(\d+),[\s\S]*^(\d+) passed, 0 failed$/m,
      summary: "$3 storage tests of Kubernetes 1.$1.$2 passed",
      schedule: "light",
    },
    {
      title: `Kubernetes control plane, ${mode}`,
      statement: "It works through member failures.",
      method: describedOnce(
        "An API server, a controller manager and a scheduler run, and members are killed.",
      ),
      command: suite(`kubernetes ${flag}--only api,${faults},controllers`),
      pattern: /^Kubernetes v1\.(\d+)\.(\d+),[\s\S]*^(\d+) passed, 0 failed$/m,
      summary: "$3 checks passed with Kubernetes 1.$1.$2",
    },
  ];
}

const ofDefaultBuild: readonly Guarantee[] = [
  {
    title: "Compatibility",
    statement: "Responses match etcd's, apart from [the documented differences](differences.md).",
    method:
      "Random requests are sent to both etcd and etclite, and the responses are compared after normalizing sizes, Raft indexes and map order.",
    command: suite("differential --minutes 1"),
    pattern: /^\d+ seeds, (\d+) calls/m,
    summary: "$1 random calls matched etcd",
  },
  {
    title: "Compatibility at the thresholds",
    statement: "That also holds where the storage format changes its method.",
    method:
      "Both servers get long keys and deletions of thousands of keys, during kills, backups and snapshot installs.",
    command: suite("differential --only thresholds --minutes 1"),
    pattern: /^\d+ seeds, (\d+) calls/m,
    summary: "$1 calls matched etcd",
  },
  {
    title: "Containers",
    statement: "Setups that work with etcd's image work with etclite's.",
    method: "The same scenarios run on both images, under Docker, Compose, Swarm, Podman and Testcontainers.",
    command: suite("docker"),
    ...checks("checks"),
    schedule: "long",
  },
  {
    title: "Helm chart",
    statement: "A release survives the loss of a Pod or a volume, scaling, an upgrade and a restore.",
    method: "The chart runs on a real Kubernetes node, while a client writes through the Service.",
    command: suite("kubelet"),
    ...checks("checks"),
    schedule: "long",
  },
  ...onKubernetes("Raft", "", "cluster"),
  ...onKubernetes("shared log", "--shared-log ", "cluster"),
  ...onKubernetes("witness", "--witness ", "pair"),
  {
    title: "Crashes",
    statement: "Acknowledged writes survive a crash.",
    method: "The server is killed at random times while 48 clients write.",
    command: suite("crash --only kill --kills 30"),
    pattern: /^(\d+) kills.*; (\d+) operations acknowledged/m,
    summary: "$1 kills lost none of $2 acknowledged operations",
  },
  {
    title: "Durability",
    statement: "Acknowledged writes survive a power failure.",
    method:
      "A test file system drops or tears unsynced writes to the WAL, the database, snapshots and a data directory being migrated from etcd.",
    command: suite("power --rounds 100"),
    pattern: /^(\d+) power failures lost no/m,
    summary: "$1 simulated power failures lost no acknowledged write",
  },
  {
    title: "Durability on Linux",
    statement: "That also holds on real file systems.",
    method:
      "A virtual machine runs the binary on a disk that drops unflushed writes. See [the file systems](#power-cuts-below-a-real-kernel).",
    command: suite("power-cut"),
    pattern: /^(\d+) power cuts on (\d+) file systems under Linux (\d+)\.(\d+)\S* lost nothing$/m,
    summary: "$1 power cuts on $2 file systems lost no acknowledged write under Linux $3.$4",
    schedule: "long",
  },
  {
    title: "Durability on Linux, removed syncs",
    statement: "That test detects a missing sync.",
    method: "Each sync that one of those file systems is known to need is removed in turn.",
    command: suite("power-cut --bugs"),
    ...checks("checks"),
    subject: "patched source",
  },
  {
    title: "Integrity",
    statement: "A corrupt row is reported and never served.",
    method:
      "Bytes in the data files are modified, both at random offsets and sequentially, and the WAL is truncated.",
    command: suite("crash --only damage,sweep --damages 15 --sweep-step 256"),
    ...checks("checks"),
  },
  {
    title: "Linearizability",
    statement: "Reads and writes are linearizable. Watches are complete and in order.",
    method:
      "Three members are killed, paused and partitioned. etclite's checker verifies all calls and events, and Porcupine verifies the calls independently.",
    command: suite("faults --minutes 2"),
    ...linearizable,
  },
  {
    title: "Failover",
    statement:
      "A write through a surviving member is applied exactly once when the leader dies, [with these exceptions](../operations/troubleshooting.md#failure-modes).",
    method:
      "Simulated leaders die while a forwarded write is in flight. The simulation must detect its injected bugs, which include a write that is applied twice.",
    command: "bun test --timeout 120000 ./test/sim/scenarios/failover.test.ts ./test/sim/bugs.test.ts",
    ...tests,
  },
  {
    title: "Availability",
    statement:
      "Clients fail no more often than with etcd, apart from [the documented cases](../operations/troubleshooting.md#redirected-clients).",
    method:
      "Six of the suite's faults are applied to both servers, and the errors of each client library are compared.",
    command: suite(
      "availability --only full-disk,catching-up,restart-without-peers,partition,frozen,rolling-restart",
    ),
    ...checks("faults"),
    schedule: "alone",
  },
  {
    title: "Redirection",
    statement: "A write is not applied twice when its client is sent to another member.",
    method: "Members move in and out of sick states under load, and Porcupine verifies the calls.",
    command: suite("availability --only churn --cycles 2"),
    pattern: /^PASS churn/m,
    summary: "No write was applied twice, and no event was missed",
  },
  {
    title: "Transactions",
    statement: "Multi-key transactions are strictly serializable.",
    method:
      "The same faults plus full disks, on one and three members, also with a real etcd member. adya checks the histories with Elle's method.",
    command: suite("transactions --minutes 2"),
    pattern: /^(\d+) transactions were checked in (\d+) runs; (\d+) injected/m,
    summary: "$1 transactions in $2 runs were accepted, and $3 injected anomalies detected",
  },
  {
    title: "Raft",
    statement: "Members follow the protocol.",
    method:
      "Traces of simulated clusters are validated against etcd's TLA+ specification, and the witness's protocol is model-checked.",
    command: suite("tla --traces 50"),
    pattern: /^PASS (\d+) of \d+ traces are allowed/m,
    summary: "etcd's TLA+ specification accepted $1 traces",
    subject: "source",
    schedule: "long",
  },
  {
    title: "Leases",
    statement: "A lease never expires early, beyond the error of the clocks.",
    method: "Simulated clusters run with injected faults and clock drift.",
    command: suite("sim --minutes 1"),
    pattern: /^seeds from \d+: (\d+), [\s\S]*leaseExpiries (\d+)/m,
    summary: "$2 leases expired in $1 clusters, none early",
    subject: "source",
  },
  {
    title: "Locks",
    statement: "A successful Lock call means that the caller holds the lock.",
    method:
      "On a single member, leases expire or are revoked and calls are cancelled while callers wait for the lock.",
    command: "bun test --timeout 120000 ./src/api/grpc/lock ./src/api/grpc/election",
    ...tests,
  },
  {
    title: "Self-healing",
    statement:
      "A member rejoins after a lost or corrupt disk, and no write is lost while the other members are intact.",
    method: "Members lose their data, join, leave and change address while clients write.",
    command: suite("faults --only self-healing --rounds 8"),
    pattern: /^linearizable: (\d+) calls/m,
    summary: "$1 calls were linearizable",
  },
  {
    title: "Start-up",
    statement:
      "[A start](recovery.md) deletes no data, serves none that is provably stale, repeats no revision, and names a remedy if it fails.",
    method:
      "Each kind of deployment gets a random file removed, emptied, zeroed or renamed, or a random sequence of recoveries.",
    command: suite("start-up --sample 1 --jobs 2"),
    ...checks("trials"),
  },
  {
    title: "Shared log",
    statement: "Members on PostgreSQL are linearizable, also across a failover to a synchronous standby.",
    method: "The faults and checkers of Linearizability, plus database outages and failovers.",
    command: suite("faults --shared-log --minutes 1.5"),
    ...linearizable,
  },
  {
    title: "Shared log, simulated",
    statement: "Members that detect lost entries repair the log or rebuild their data.",
    method: "Simulated members use a store that fails, fails over and loses entries.",
    command: suite("sim --shared-log --minutes 0.5"),
    ...simulated,
  },
  {
    title: "Witness",
    statement: "Two members with a witness are linearizable.",
    method:
      "The faults and checkers of Linearizability. The witness is in S3 (SeaweedFS), and its links fail too.",
    command: suite("faults --witness s3 --minutes 1.5"),
    ...linearizable,
  },
  {
    title: "Witness, failover",
    statement: "Two members with a witness survive the failure of a member, of their link or of the witness.",
    method:
      "Every row of [the failure table](../operations/witness.md) is executed, with the witness in etcd.",
    command: suite("witness --only etcd"),
    ...checks("checks"),
    schedule: "long",
  },
  {
    title: "Witness, simulated",
    statement: "Late or lost requests to the witness lose no write.",
    method: "Simulated pairs run with injected faults.",
    command: suite("sim --witness --minutes 0.5"),
    ...simulated,
  },
  {
    title: "Lying witness",
    statement: "If the witness elects both members, they detect it at their first contact.",
    method:
      "A simulated witness grants twice, rolls back, forgets or exists in two copies, from fixed seeds.",
    command: "bun test --timeout 120000 ./test/sim/witness.test.ts",
    ...tests,
  },
  {
    title: "Backup",
    statement: "Any recovery point can be restored.",
    method:
      "Random points are restored from a directory after faults. The failure table of [encrypted backups](../operations/encryption.md) is executed.",
    command: suite("backup --only folder,encryption --restores 10"),
    ...checks("checks"),
  },
  {
    title: "Automatic restore",
    statement: "A cluster restores its backup only when every member's data directory is empty.",
    method: "Every row of [the failure table](../operations/disaster-recovery.md#failures) is executed.",
    command: suite("backup --only auto-dir"),
    ...checks("checks"),
  },
  {
    title: "Upgrades",
    statement: "Rolling upgrades and rollbacks work.",
    method:
      "Three members are upgraded from an earlier build and rolled back, one at a time, while clients write.",
    command: suite("upgrade"),
    pattern: /^operations completed (\d+)/m,
    summary: "$1 calls completed",
  },
  {
    title: "Secure setup",
    statement: "The production, witness and TLS guides work as written.",
    method: "Their commands run with each host in its own namespaces.",
    command: suite("hosts --only ^guide"),
    ...checks("checks"),
  },
  {
    title: "Trust",
    statement:
      "A revoked certificate or a retired secret stays rejected, [within these limits](../../SECURITY.md#restores-and-trust).",
    method: "Simulated operators rotate, evict, revoke, replace, restore and rebuild in a random order.",
    command: suite("sim --operator --minutes 1"),
    ...simulated,
  },
  {
    title: "Unattended service",
    statement:
      "A host boots and upgrades without a quorum, and its member returns by itself after a missing disk, a signal or a freeze.",
    method:
      "The Debian package runs under systemd in containers, which are rebooted and lose their peers and disks.",
    command: suite("systemd"),
    ...checks("checks"),
    schedule: "light",
  },
  {
    title: "Status",
    statement: "`ctl status` and the console name a lasting fault.",
    method: "Faults are injected on such hosts, and Chromium reads the console.",
    command: suite("hosts --only ^fault"),
    ...checks("checks"),
  },
  {
    title: "Capacity",
    statement:
      "The connections, watchers, lock waiters and logins that etcd serves in N MiB fit a limit of N + 32 MiB.",
    method: "Each workload grows until a member with 128 MiB rejects it, and then runs on etcd.",
    command: suite("memory --load capacity --limits 128"),
    ...checks("checks"),
    schedule: "alone",
  },
  {
    title: "Admission",
    statement: "The tested patterns of abuse neither exceed the memory limit nor starve another client.",
    method:
      "One pattern of abuse at a time runs against the leader of three members with a limit of 128 MiB. The limit, the leader and all leases must hold, no request of another client may fail, and its p99 latency must stay below one heartbeat interval (100 ms).",
    command: suite("admission --only each --seconds 10"),
    ...checks("checks"),
    schedule: "alone",
  },
  {
    title: "Combined abuse",
    statement: "The same holds for all patterns at once.",
    method: "As for Admission.",
    command: suite("admission --only all"),
    ...checks("checks"),
    schedule: "alone",
  },
  {
    title: "Transport limits",
    statement: "A connection uses bounded memory and CPU time.",
    method:
      "Clients and peers leave responses unread, flood the server with frames and send malformed streams.",
    command:
      "bun test --timeout 120000 ./test/integration/responses ./src/api/peer/hostile.test.ts ./src/api/peer/streams ./src/transport/http2",
    ...tests,
  },
  {
    title: "Malformed input",
    statement: "Fuzzing finds no crash, hang or excessive memory use.",
    method:
      "Frames, requests, files and settings are [fuzzed](../../test/fuzz/DESIGN.md) for a minute per target. The target that sends them to a server process uses the binary.",
    command: `nice -n 19 ${suite("fuzz --minutes 1")}`,
    pattern: /^(\d+) inputs without a failure\n(\d+) passed/m,
    summary: "$1 inputs to $2 targets caused no failure",
    schedule: "background",
    subject: "source",
  },
  {
    title: "Test sensitivity",
    statement: "The tests detect etcd's past bugs.",
    method: "An equivalent of [each bug](../../test/sim/etcd-bugs/RESULTS.md) is injected.",
    command: suite("sim --bugs"),
    pattern: /^found (\d+) of (\d+)$/m,
    summary: "$1 of $2 injected bugs were detected",
    subject: "source",
  },
];

const onJitBuild = (title: string, args: string): Guarantee => ({
  ...ofDefaultBuild.find((guarantee) => guarantee.title === title)!,
  title: `${title}, JIT build`,
  method: `As for ${title}.`,
  command: suite(args),
  subject: "JIT binary",
});

export const guarantees: readonly Guarantee[] = [
  ...ofDefaultBuild,
  onJitBuild("Crashes", "crash --only kill --kills 10"),
  onJitBuild("Durability", "power --rounds 25"),
  onJitBuild("Linearizability", "faults --only faults --minutes 1"),
];

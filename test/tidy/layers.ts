/**
 * The layering of src/: a directory may import only from lower layers, not from its own. docs/internals/architecture.md
 * shows and explains the same table, and a test compares the two.
 */

/** Highest layer first. */
export const layers: readonly (readonly string[])[] = [
  ["library", "cmd"],
  ["embed"],
  ["ctl", "utl", "proxy", "console"],
  ["http"],
  ["rpc"],
  ["client", "peers", "backup"],
  ["server", "datadir"],
  ["replication"],
  ["state"],
  ["metrics"],
  ["requests"],
  ["mvcc", "lease", "auth", "membership"],
  ["raft", "wal", "backend", "bbolt", "etcd-wal"],
  ["config", "transport"],
  ["runtime"],
  ["errors", "gen", "lib", "codec"],
];

/** Permitted imports within a layer, each with its reason. */
export const sideways: readonly { readonly from: string; readonly to: string; readonly reason: string }[] = [
  { from: "codec", to: "lib", reason: "the branded number types (LeaseId and so on) are in lib/ids.ts" },
  { from: "codec", to: "gen", reason: "the codec loads the generated descriptors" },
];

const raftUsers = ["src/replication/raft/", "src/api/peer/", "src/server/datadir/", "src/cmd/etcdutl/"];

/** Directories whose code only the listed paths may import, whatever the layers allow. Tests are exempt. */
export const importersOf: Readonly<Record<string, readonly string[]>> = {
  raft: raftUsers,
  wal: raftUsers,
  utl: ["src/cmd/main.ts", "src/cmd/overview.ts"],
};

/** Directories that use no clock, randomness, files, network or promises. See src/tsconfig.pure.json. */
export const pureDirs: readonly string[] = [
  "raft",
  "lease",
  "auth",
  "membership",
  "mvcc",
  "codec",
  "errors",
  "requests",
];

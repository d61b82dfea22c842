/** The commands that etcd, etcdctl and etcdutl have, spelled as etclite's. */

const withParent = (parent: string, names: string): string[] =>
  names.split(" ").map((name) => `${parent} ${name}`);

export const etcdCommands: ReadonlySet<string> = new Set([
  "gateway",
  "grpc-proxy",
  ...withParent(
    "ctl",
    "compaction completion defrag del elect get help lock make-mirror move-leader options put txn version watch",
  ),
  ...withParent("ctl alarm", "disarm list"),
  ...withParent("ctl auth", "disable enable status"),
  ...withParent("ctl check", "datascale perf"),
  ...withParent("ctl downgrade", "cancel enable validate"),
  ...withParent("ctl endpoint", "hashkv health status"),
  ...withParent("ctl lease", "grant keep-alive list revoke timetolive"),
  ...withParent("ctl member", "add list promote remove update"),
  ...withParent("ctl role", "add delete get grant-permission list revoke-permission"),
  ...withParent("ctl snapshot", "save"),
  ...withParent("ctl user", "add delete get grant-role list passwd revoke-role"),
  ...withParent("utl", "completion defrag hashkv help migrate version"),
  ...withParent("utl snapshot", "restore status"),
]);

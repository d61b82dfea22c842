/** The fuzz targets by name. Each is loaded on demand, so that coverage includes only its own code. */
import type { Random } from "../framework/random.ts";
import type { Target } from "./target.ts";

interface TargetFile {
  /** `random` is used to generate seed inputs. */
  readonly open: (random: Random) => Target | Promise<Target>;
}

const files: Readonly<Record<string, () => Promise<TargetFile>>> = {
  backup: () => import("./targets/backup.ts"),
  bbolt: () => import("./targets/bbolt.ts"),
  connect: () => import("./targets/connect.ts"),
  "etcd-log": () => import("./targets/etcd-log.ts"),
  flags: () => import("./targets/flags.ts"),
  gateway: () => import("./targets/gateway.ts"),
  hpack: () => import("./targets/hpack.ts"),
  http2: () => import("./targets/http2.ts"),
  json: () => import("./targets/json.ts"),
  log: () => import("./targets/log.ts"),
  "peer-frames": () => import("./targets/peer-frames.ts"),
  "peer-http": () => import("./targets/peer-http.ts"),
  "peer-port": () => import("./targets/peer-port.ts"),
  protobuf: () => import("./targets/protobuf.ts"),
  raft: () => import("./targets/raft.ts"),
  rpc: () => import("./targets/rpc.ts"),
  server: () => import("./targets/server.ts"),
  snapshot: () => import("./targets/snapshot.ts"),
  x509: () => import("./targets/x509.ts"),
  yaml: () => import("./targets/yaml.ts"),
};

/** Description of each target's input. */
export const targetDescriptions: Readonly<Record<string, string>> = {
  backup: "backup entry files, timeline metadata and file names",
  bbolt: "etcd's database file",
  connect: "every method over Connect and gRPC-web, as protobuf and JSON",
  "etcd-log": "etcd's WAL and snapshot files",
  flags: "the command line and the environment",
  gateway: "JSON gateway requests to a complete server",
  hpack: "HTTP/2 headers",
  http2: "HTTP/2 traffic to a complete server",
  json: "every request and response as JSON",
  log: "a WAL segment",
  "peer-frames": "peer streams",
  "peer-http": "HTTP/1.1 messages from peers",
  "peer-port": "requests to the peer port",
  protobuf: "requests and records as protobuf",
  raft: "Raft messages",
  rpc: "every gRPC method",
  server: "bytes on the client port of a server process",
  snapshot: "snapshots",
  x509: "certificate chains",
  yaml: "a configuration file",
};
export const targetNames: readonly string[] = Object.keys(targetDescriptions);

export async function openTarget(name: string, random: Random): Promise<Target> {
  const load = files[name];
  if (load === undefined)
    throw new Error(`unknown target ${name}; expected one of ${targetNames.join(", ")}`);
  return (await load()).open(random);
}

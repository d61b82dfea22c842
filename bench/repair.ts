/**
 * Compares the remedies for a corrupt database: etclite repairs it from its intact rows, and etcd restores a
 * snapshot, which loses the writes since then.
 */
import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { databaseOf, zeroLeaf } from "../test/framework/corrupt-files.ts";
import { mustExec } from "../test/framework/exec.ts";
import { GrpcClient } from "../test/framework/grpc-client.ts";
import { ServerProcess } from "../test/framework/server-process.ts";
import { TestClient } from "../test/framework/test-client.ts";
import { tool } from "../test/framework/tools.ts";
import { costOf } from "./command-cost.ts";
import { compare, describeSettings } from "./comparison.ts";
import type { Context, Subject } from "./context.ts";
import { assertCount, fill, keyOf } from "./growth.ts";

const storedKeys = 300_000;
const timeoutMs = 600_000;

export async function repair(context: Context): Promise<void> {
  const keys = Math.ceil(storedKeys * context.scale);
  const dirOf = ({ name }: Subject) => join(context.dir, name);
  try {
    for (const subject of context.subjects) await prepare(subject, dirOf(subject), keys);

    const remedies = "etclite runs `utl repair`, and etcd `etcdutl snapshot restore`";
    await compare(context, [
      {
        title: "Repair of a corrupt database: one member",
        settings: describeSettings(context, [remedies, `Rounds: ${context.rounds}`]),
        workloads: ["zeroed-index-page"],
        columns: [
          { field: "cpuSeconds", title: "CPU time", unit: "s", digits: 1 },
          { field: "anonymousMiB", title: "peak anonymous memory", unit: "MiB" },
        ],
        measure: (subject) => measure(subject, dirOf(subject), keys),
      },
    ]);
  } finally {
    for (const subject of context.subjects) rmSync(dirOf(subject), { recursive: true, force: true });
  }
}

async function withMember(
  { binary }: Subject,
  dir: string,
  use: (client: TestClient, url: string) => Promise<void>,
): Promise<void> {
  const server = await ServerProcess.ready({ binary, dir });
  const client = new TestClient(new GrpcClient(server.url));
  try {
    await use(client, server.url);
  } finally {
    client.close();
    await server.stop(timeoutMs);
  }
}

const restoreArguments = (dir: string, dataDir: string) => [
  ...["snapshot", "restore", join(dir, "snapshot")],
  `--data-dir=${dataDir}`,
];

/** Leaves a snapshot in `dir`, and for etclite a corrupt member whose WAL lacks those writes. */
async function prepare(subject: Subject, dir: string, keys: number): Promise<void> {
  await withMember(subject, join(dir, "loaded"), async (client, url) => {
    await fill(client, keys);
    await fill(client, Math.ceil(keys / 3));

    const save = [`--endpoints=${url}`, "snapshot", "save", join(dir, "snapshot")];
    await mustExec(await tool("etcdctl"), save, { timeoutMs });
  });
  if (subject.name === "etcd") return;

  const corrupt = join(dir, "corrupt");
  await mustExec(subject.binary, ["utl", ...restoreArguments(dir, join(corrupt, "data"))], { timeoutMs });
  await withMember(subject, corrupt, async () => {});
  zeroLeaf(databaseOf(join(corrupt, "data")), "cur", new TextDecoder().decode(keyOf(keys >> 1)));
}

async function measure(subject: Subject, dir: string, keys: number) {
  const member = join(dir, "member");
  const dataDir = join(member, "data");
  const isEtcd = subject.name === "etcd";
  rmSync(member, { recursive: true, force: true });
  if (!isEtcd) cpSync(join(dir, "corrupt"), member, { recursive: true });

  const cost = isEtcd
    ? await costOf(await tool("etcdutl"), restoreArguments(dir, dataDir), member)
    : await costOf(subject.binary, ["utl", "repair", `--data-dir=${dataDir}`], member);
  await withMember(subject, member, (client) => assertCount(client, keys));
  return cost;
}

/** The scenarios of a single member. */
import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { exec, mustExec } from "../../framework/exec.ts";
import { httpGet } from "../../framework/http.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { TestClient } from "../../framework/test-client.ts";
import { checkRows, WrongDataError } from "../crash/model.ts";
import { checkDir } from "../power/checks.ts";
import { fill } from "../power/fill-log.ts";
import { filesDir, type RecordedServer, type Scenario } from "./recorded-server.ts";
import type { Progress } from "./timeline.ts";

/** The same on the host and in the guest. Nothing connects to this URL. */
const identity = [
  "--name=suite",
  "--initial-advertise-peer-urls=http://127.0.0.1:2380",
  "--initial-cluster=suite=http://127.0.0.1:2380",
];

const nothing: Progress = { revision: 0, compactRevision: 0 };

const backupFlags = (dir: string) => [`--backup-to=${dir}/backup`, "--backup-delay=200ms"];

/** Runs a server on the host, on the `data` in `dir`, until `action` has finished. */
async function withServer<T>(
  { binary }: RecordedServer,
  dir: string,
  flags: readonly string[],
  action: (server: ServerProcess) => Promise<T>,
): Promise<T> {
  const server = await ServerProcess.start({ binary, dir, flags: [...identity, ...flags] });
  try {
    await server.ready(60_000, 20);
    return await action(server);
  } finally {
    await server.kill();
  }
}

/** Restarts the member, reads its data, and then checks the parts of its files that no read has touched. */
async function inspectMember(stage: RecordedServer, dir: string): Promise<Progress> {
  const progress = await withServer(stage, dir, [], (server) => stage.workload.inspect(server));
  await checkDir(stage.binary, join(dir, "data"));
  return progress;
}

/** Whether the server reports that its backup has every write. */
async function isBackedUp(port: number): Promise<boolean> {
  const { body } = await httpGet(port, "/metrics");
  const hasRecoveryPoint = /^etclite_backup_newest_timestamp_seconds [1-9]/m.test(body);
  return hasRecoveryPoint && /^etclite_backup_waiting_entries 0$/m.test(body);
}

/** Puts of all sizes, so that direct and buffered writes of the WAL follow each other in every order. */
export const wal: Scenario = async (stage) => {
  const { workload } = stage;
  await stage.startServer(identity);
  workload.connect(stage.url, stage.acknowledge);
  await workload.put(80, "page");
  await workload.put(60, "small", "small", "page", "page", "large");
  return { phases: {}, inspect: (dir) => inspectMember(stage, dir) };
};

/**
 * Grows the WAL until it has lost all its current entries. Only the trim itself syncs the database meanwhile.
 */
async function fillUntilTrimmed(stage: RecordedServer): Promise<void> {
  const { calls } = stage.timeline;
  const earlierCalls = calls.length;
  await stage.waitUntil("a new WAL segment is removed again", async () => {
    await fill(stage);

    const texts = calls.slice(earlierCalls).map(({ text }) => text);
    const firstCreated = /[\da-f-]+\.wal(?=\.tmp")/.exec(texts.join())?.[0];
    return texts.some((text) => text.startsWith("unlink") && text.includes(`${firstCreated}"`));
  });
}

/** A first start, and then the life of a member whose old entries are only in the database. */
export const store: Scenario = async (stage) => {
  const { guest, workload, timeline } = stage;
  // A WAL segment takes a 32nd of the free space, so this makes it 1.5 MiB instead of 8 MiB.
  await guest.run("fallocate -l $(($(stat -f -c '%a * %S' /data) - 48 * 1024 * 1024)) /data/filler; sync");
  const start = await stage.spanOf(() =>
    stage.startServer([...identity, "--snapshot-count=20", "--max-wals=1"]),
  );
  const api = workload.connect(stage.url, stage.acknowledge);

  const compactions = [];
  for (let round = 0; round < 2; round++) {
    await workload.put(35, "small", "page", "large");
    compactions.push(await stage.spanOf(() => workload.compact()));
    // These values reuse the blocks that the compaction has freed.
    await workload.put(10, "page", "large");
  }

  // A defragmentation includes checkpoints, which otherwise take ten seconds without a request or megabytes
  // of rows.
  await api.defragment();
  await workload.put(5, "small");
  await fillUntilTrimmed(stage);
  await workload.put(3, "small");

  const afterStart = ({ from }: { from: number }) => from >= start.to;
  const phases = {
    "first start": [start],
    rotation: timeline.spans(/^openat.*\.wal\.tmp"/, /^fsync.*\/wal>/).filter(afterStart),
    checkpoint: timeline.spans(/^fsync.*\/store\.db>/).filter(afterStart),
    compaction: compactions,
  };
  return { phases, inspect: (dir) => inspectMember(stage, dir) };
};

/** Only the backup is on the disk. Syncs of the WAL would otherwise commit its changes too. */
export const backup: Scenario = async (stage) => {
  const { binary, guest, workload, timeline } = stage;
  await stage.startServer([...identity, "--data-dir=/tmp/data", ...backupFlags(filesDir)]);
  workload.connect(stage.url);

  // Large files are written with direct I/O.
  for (const size of ["small", "large", "page"] as const) {
    await workload.put(8, size);
    await stage.waitUntil("the backup is complete", () => isBackedUp(guest.ports.client));
    timeline.acknowledge(workload);
  }

  const inspect = async (dir: string) => {
    const paths = [`--from=${dir}/backup`, `--data-dir=${dir}/data`];
    const { status } = await exec(binary, ["utl", "restore", ...paths, "--keep-revisions", ...identity]);
    return status === 0 ? inspectMember(stage, dir) : nothing;
  };
  return { phases: { backup: timeline.spans(/^openat.*\.part"/, /^unlink.*\.part"/) }, inspect };
};

/** `utl snapshot restore`. Its exit is the acknowledgement. */
export const restore: Scenario = async (stage) => {
  const { binary, guest, workload, timeline } = stage;
  const snapshotDir = join(stage.dir, "snapshot");
  mkdirSync(snapshotDir);
  await withServer(stage, join(stage.dir, "source"), [], async ({ url }) => {
    workload.connect(url);
    await workload.put(40, "small", "page", "page", "large");
    await mustExec(binary, [
      "ctl",
      `--endpoints=${url}`,
      "snapshot",
      "save",
      join(snapshotDir, "snapshot.db"),
    ]);
  });
  await guest.copyIn(snapshotDir, "/tmp");

  const command = (from: string, to: string) => [
    ...["utl", "snapshot", "restore", `${from}/snapshot.db`, `--data-dir=${to}/data`],
    ...identity,
  ];
  const span = await stage.spanOf(() => stage.runCommand(command("/tmp", filesDir)));
  timeline.acknowledge(workload);

  const inspectComplete = async (dir: string) => {
    const progress = await inspectMember(stage, dir);
    if (progress.revision === workload.revision) return progress;
    throw new WrongDataError(
      `a restored member serves revision ${progress.revision} of ${workload.revision}`,
    );
  };
  const inspect = async (dir: string) => {
    if (existsSync(join(dir, "data/member"))) return inspectComplete(dir);

    // The restore was interrupted, and repeating it must work.
    await mustExec(binary, command(snapshotDir, dir));
    await inspectComplete(dir);
    return nothing;
  };
  return { phases: { restore: [span] }, inspect };
};

/**
 * An empty member restores the backup beside it, uploads a snapshot of the new history, and accepts writes.
 */
export const automaticRestore: Scenario = async (stage) => {
  const { binary, guest, workload, timeline } = stage;
  const flags = (dir: string) => [...backupFlags(dir), "--recovery=automatic"];
  const source = join(stage.dir, "source");
  await withServer(stage, source, backupFlags(source), async ({ url, clientPort }) => {
    workload.connect(url);
    await workload.put(40, "small", "page", "page", "large");
    await eventually("the backup is complete", () => isBackedUp(clientPort), despiteErrors);
  });
  await guest.copyIn(join(source, "backup"), `${filesDir}/backup`);
  await guest.run("sync");

  // The restore raises the revision, so the later writes are counted in a key that the model lacks.
  await stage.startServer([...identity, ...flags(filesDir)]);
  const client = new TestClient(stage.url);
  for (let count = 1; count <= 3; count++) {
    await client.put("later-writes", String(count));
    timeline.acknowledge({ revision: workload.revision + count, compactRevision: 0 });
  }

  const read = async ({ url }: ServerProcess) => {
    const { rows } = await new TestClient(url).readAll(0);
    const counter = rows.find(({ key }) => key === "later-writes");
    const restored = rows.filter((row) => row !== counter);
    checkRows("after the restore", restored, workload.model.rowsAt(workload.revision));
    return { revision: workload.revision + Number(counter?.value ?? 0), compactRevision: 0 };
  };
  const inspect = async (dir: string) => {
    const progress = await withServer(stage, dir, flags(dir), read);
    await checkDir(binary, join(dir, "data"));
    return progress;
  };
  const spans = timeline.spans(
    /^mkdir.*auto-restoring\/member\/snap\/etclite\/store"/,
    /^fsync.*\/files\/data>/,
  );
  return { phases: { restore: spans }, inspect };
};

/** `snapshot save`: downloads one member's database to a file, atomically. */

import { type FileHandle, open, rename, rm, stat } from "node:fs/promises";
import { dirname } from "node:path";
import type { Client } from "../../../client/client.ts";
import { ClientError } from "../../../client/client-error.ts";
import { snapshot } from "../../../client/methods/maintenance.ts";
import { EtcdError } from "../../../codec/errors/etcd-error.ts";
import { goStatusText } from "../../../codec/errors/table.ts";
import { formatGoDuration } from "../../../lib/go-duration.ts";
import { humanBytes } from "../../../lib/human-bytes.ts";
import { progressBar } from "../../../lib/progress-bar.ts";
import { syncHandle } from "../../../runtime/disk/drive-cache.ts";
import { syncDir } from "../../../runtime/disk/sync-dir.ts";
import { rejectStreamPath } from "../../../runtime/files/stream-path.ts";
import type { CtlCall } from "../call.ts";
import { badArguments, Exit, ExitCode, orExit } from "../exit.ts";
import { loggerTo } from "../log-line.ts";
import { SnapshotWriter } from "./snapshot-writer.ts";

export async function snapshotSave(call: CtlCall): Promise<undefined> {
  const [path] = call.args;
  if (path === undefined || call.args.length !== 1) {
    return badArguments("snapshot save expects one argument <filename>");
  }
  await orExit(checkDestination(path), ExitCode.badArguments);

  const options = await call.clientOptions();
  if (options.endpoints.length !== 1) {
    const remedy = call.isNamedEtcdctl ? "" : "; select one with --endpoints or ETCDCTL_ENDPOINTS";
    throw new Exit(
      ExitCode.interrupted,
      `snapshot must be requested to one selected node, not multiple [${options.endpoints.join(" ")}]${remedy}`,
    );
  }
  call.loggerName = "client";
  const client = await call.connect(options, ExitCode.interrupted);
  const version = await orExit(save(call, client, options.endpoints[0]!, path), ExitCode.interrupted);
  client.close();
  call.io.out(`Snapshot saved at ${path}\n`);
  if (version !== "") call.io.out(`Server version ${version}\n`);
}

/** The final rename would replace anything but a real directory, including a link to one. */
async function checkDestination(path: string): Promise<void> {
  await rejectStreamPath(path, "a snapshot");

  const found = await stat(path).catch(() => undefined);
  if (found?.isDirectory()) throw new Error(`${path} is a directory: name a file in it`);
}

/** Returns the server's version, which is empty for servers before 3.6. */
async function save(call: CtlCall, client: Client, endpoint: string, path: string): Promise<string> {
  const logger = loggerTo(call.io);
  const part = `${path}.part`;
  const started = performance.now();
  const file = await open(part, "w", 0o600).catch((error: Error) => {
    throw new Error(`could not open ${part} (${goText(part, error)})`);
  });
  try {
    logger.info("created temporary db file", { path: part });
    const { size, version } = await receive(call, client, file, () =>
      logger.info("fetching snapshot", { endpoint }),
    );
    await syncHandle(file);
    await file.close();
    const took = formatGoDuration(performance.now() - started);
    logger.info("fetched snapshot", { endpoint, size: humanBytes(size), took, "etcd-version": version });
    await rename(part, path);
    // etcdctl omits this sync, so it succeeds in a directory that cannot be read or synced.
    await syncDir(dirname(path)).catch((error: Error) =>
      logger.warn("failed to sync the snapshot's directory", { path, error: error.message }),
    );
    logger.info("saved", { path });
    return version;
  } finally {
    await file.close().catch(() => {});
    await rm(part, { force: true });
  }
}

async function receive(
  call: CtlCall,
  client: Client,
  file: FileHandle,
  onFirst: () => void,
): Promise<{ size: number; version: string }> {
  // There is no timeout unless one is given explicitly, because downloading a large database can take a long
  // time.
  const limit = call.flags.isGiven("command-timeout") ? call.timeout : {};
  const bar = progressBar(call.io, "snapshot");
  const writer = new SnapshotWriter(file);
  let size = 0;
  let version = "";
  const stream = await client.serverStream(snapshot, {}, limit);
  const logger = loggerTo(call.io).named("client");
  logger.info("opened snapshot stream; downloading");
  try {
    for await (const { blob, remaining_bytes, version: reportedVersion } of stream) {
      if (size === 0) onFirst();
      await writer.add(blob);
      size += blob.length;
      version = reportedVersion || version;
      bar.at(size, size + Number(remaining_bytes));
    }
  } catch (error) {
    bar.end();
    if (!(error instanceof ClientError)) throw error;
    const text = goStatusText(new EtcdError(error.code, error.text));
    logger.warn("failed to receive from snapshot stream; closing", { error: text });
    // Like etcdctl, report an error before the first byte in gRPC's format and wrap later errors.
    throw new Error(size === 0 ? text : `could not write snapshot: ${error.message}`);
  }
  bar.end();
  logger.info("completed snapshot read; closing");
  await writer.finish();
  return { size, version };
}

function goText(path: string, error: Error): string {
  const messages: Readonly<Record<string, string>> = {
    ENOENT: "no such file or directory",
    EACCES: "permission denied",
    EISDIR: "is a directory",
    ENOTDIR: "not a directory",
  };
  const text = messages[(error as { code?: string }).code ?? ""];
  return text === undefined ? error.message : `open ${path}: ${text}`;
}

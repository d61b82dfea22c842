/** Where the listeners that run without an open data directory keep their self-signed certificates. */
import { randomUUID } from "node:crypto";
import { existsSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import type { Config } from "../../config/config.ts";
import { names } from "../../datadir/layout.ts";
import { temporaryPath } from "../../runtime/files/temporary-path.ts";

/** One for the process, because a member's start can open and close these listeners many times. */
let temporaryRoot: Promise<string> | undefined;
const temporaryNames = new WeakMap<Config, string>();

/**
 * Returns the path, without creating it. A member with `--storage-backend memory` may have no writable data
 * directory, so it gets a temporary one, which is removed when the process exits.
 */
export async function fixturesDirOf(config: Config): Promise<string> {
  const isTemporary = config.storageBackend === "memory" && (config.autoTls || config.peerAutoTls);
  if (!isTemporary) return join(resolve(config.dataDir), names.fixtures);

  temporaryRoot ??= chooseTemporaryRoot();
  const name = temporaryNames.get(config) ?? randomUUID();
  temporaryNames.set(config, name);
  return join(await temporaryRoot, name);
}

async function chooseTemporaryRoot(): Promise<string> {
  const root = await temporaryPath("etclite-");
  process.once("exit", () => {
    if (existsSync(root)) rmSync(root, { recursive: true, force: true });
  });
  return root;
}

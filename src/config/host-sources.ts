/** How every command gives the loader of the configuration access to this host. */
import { listIfExists } from "../runtime/files/exists.ts";
import { readText } from "../runtime/files/read-user-file.ts";
import { defaultHost } from "../runtime/net/default-host.ts";
import type { ConfigSources } from "./load.ts";

/** A data directory has `member`. A WAL directory has etclite's subdirectory, or the segments of etcd. */
async function hasData(dir: string): Promise<boolean> {
  const names = await listIfExists(dir);
  return names.some((name) => name === "member" || name === "etclite" || name.endsWith(".wal"));
}

export const hostSources: Pick<ConfigSources, "readFile" | "defaultHost" | "hasData"> = {
  readFile: readText,
  defaultHost,
  hasData,
};

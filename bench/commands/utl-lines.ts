/** A line for each command of `utl`. Each works on the files of a site whose server has stopped. */
import { cpSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../../src/lib/testing/eventually.ts";
import { exec, mustExec } from "../../test/framework/exec.ts";
import { ServerProcess } from "../../test/framework/server-process.ts";
import { tool } from "../../test/framework/tools.ts";
import { threadCpuMs } from "../context.ts";
import { cpuMsOf, type Line, type Measure, newPath, type Site } from "./site.ts";

const snapshotOf = ({ dir }: Site): string => join(dir, "snapshot.db");
const backupOf = ({ dir }: Site): string => join(dir, "backup");
const exportOf = ({ dir }: Site): string => join(dir, "exported");

function copyOf(site: Site, path = site.server.dataDir, to = newPath(site)): string {
  cpSync(path, to, { recursive: true });
  return to;
}

/** Stops the site's server, and leaves the files that the lines read. */
export async function stopWithFiles(site: Site): Promise<void> {
  const { server, subject } = site;
  await mustExec(await tool("etcdctl"), [`--endpoints=${server.url}`, "snapshot", "save", snapshotOf(site)]);
  await server.stop();
  if (subject.name === "etcd") return;

  await mustExec(subject.binary, [
    "utl",
    "export",
    "--data-dir",
    server.dataDir,
    "--to-etcd",
    exportOf(site),
  ]);

  const dir = newPath(site);
  copyOf(site, server.dataDir, join(dir, "data"));
  const backedUp = await ServerProcess.ready({
    binary: subject.binary,
    dir,
    flags: [`--backup-to=${backupOf(site)}`],
  });
  const list = async (): Promise<string> =>
    (await exec(subject.binary, ["utl", "backups", "--from", backupOf(site)])).stdout;
  await eventually("a backup", async () => (await list()).includes("revisions"), { timeoutMs: 120_000 });
  await backedUp.stop();
}

const run =
  (words: (site: Site) => string): Measure =>
  (site, executable) =>
    cpuMsOf([...executable, ...words(site).split(" ")]);

const status = run((site) => `snapshot status ${snapshotOf(site)}`);
const restore = run((site) => `snapshot restore ${snapshotOf(site)} --data-dir ${newPath(site)}`);
const version = run(() => "version");

/** etcdutl only copies the file, and etcd builds its index at the start. etclite builds it in the restore. */
const restoreAndStart: Measure = async (site, executable) => {
  const dir = newPath(site);
  const restoreMs = await cpuMsOf([
    ...executable,
    "snapshot",
    "restore",
    snapshotOf(site),
    "--data-dir",
    join(dir, "data"),
  ]);
  const server = await ServerProcess.ready({ binary: site.subject.binary, dir });
  const startMs = threadCpuMs(server);
  await server.kill();
  return restoreMs + startMs;
};

export const utlLines: Readonly<Record<string, Line>> = {
  "snapshot status": { measure: status },
  "snapshot restore": { measure: restore },
  "snapshot restore, and the start": { measure: restoreAndStart },
  hashkv: { measure: run((site) => `hashkv ${copyOf(site, snapshotOf(site))}`) },
  defrag: { measure: run((site) => `defrag --data-dir ${copyOf(site)}`) },

  check: { measure: run((site) => `check --data-dir ${copyOf(site)}`), peer: status },
  repair: { measure: run((site) => `repair --data-dir ${copyOf(site)}`), peer: restoreAndStart },
  export: {
    measure: run((site) => `export --data-dir ${copyOf(site)} --to-etcd ${newPath(site)}`),
    peer: restore,
  },
  import: {
    measure: run((site) => `import --from-etcd ${exportOf(site)} --data-dir ${newPath(site)}`),
    peer: restoreAndStart,
  },
  backups: { measure: run((site) => `backups --from ${backupOf(site)}`), peer: version },
  restore: {
    measure: run((site) => `restore --from ${backupOf(site)} --data-dir ${newPath(site)}`),
    peer: restoreAndStart,
  },
  drill: { measure: run((site) => `drill --from ${backupOf(site)}`), peer: restoreAndStart },
  keygen: { measure: run(() => "keygen"), peer: version, isFixed: true },
  secret: { measure: run(() => "secret"), peer: version, isFixed: true },
};

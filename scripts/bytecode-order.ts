/**
 * `bun scripts/bytecode-order.ts` records scripts/bytecode.order: hashes of the functions and strings that a server
 * uses. compile.ts stores their bytecode together, so that about 5 MiB less of the binary is resident.
 *
 * The file is committed, because a recording depends on timing and builds must be reproducible. It applies to
 * every target. An outdated file only saves less memory, so record it again before a release.
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { postJson } from "../test/support/http.ts";
import { freePort } from "../test/support/ports.ts";
import { ServerProcess } from "../test/support/server-process.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-order-"));
const binary = join(dir, "etclite");
const run = (...args: string[]) => execFileSync(binary, args, { encoding: "utf8" });

/** Runs common requests on a cluster, and returns the lines of its members' recordings. */
async function record(size: number): Promise<string[]> {
  const members = [];
  while (members.length < size) {
    members.push({ name: `m${size}-${members.length}`, peerPort: await freePort() });
  }
  const cluster = members.map(({ name, peerPort }) => `${name}=http://127.0.0.1:${peerPort}`).join();
  const servers = await Promise.all(
    members.map(({ name, peerPort }) =>
      ServerProcess.ready({
        binary,
        dir: join(dir, name),
        peerPort,
        flags: [`--name=${name}`, `--initial-cluster=${cluster}`],
        env: { BUN_BYTECODE_ORDER_OUT: join(dir, `${name}.order`) },
      }),
    ),
  );
  const { url, clientPort } = servers[0]!;
  const ctl = (...args: string[]) => run("ctl", `--endpoints=${url}`, ...args);
  const key = btoa("key");
  ctl("put", "large", "v".repeat(5_000));
  ctl("lock", "lock", "true");
  await postJson(clientPort, "/v3/kv/txn", { success: [{ requestPut: { key, value: key } }] });
  await postJson(clientPort, "/v3/kv/range", { key });
  ctl("compaction", "--physical", "3");
  ctl("get", "--prefix", "");
  // Bun writes the recording when the process exits.
  for (const server of servers) await server.stop();
  return members.flatMap(({ name }) => readFileSync(join(dir, `${name}.order`), "utf8").split("\n"));
}

try {
  const compile = fileURLToPath(new URL("../compile.ts", import.meta.url));
  execFileSync(process.execPath, [compile, "--outfile", binary]);
  const lines = new Set([...(await record(1)), ...(await record(3))]);
  // "K" and "N" lines list what was not used. They would triple the size of the file.
  const used = [...lines].filter((line) => !/^(?:[KN] |$)/.test(line));
  writeFileSync(new URL("bytecode.order", import.meta.url), `${used.join("\n")}\n`);
} finally {
  rmSync(dir, { recursive: true });
}

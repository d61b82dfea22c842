/** The embedded server on Node, beside etcd with the client that such an application would need. */
import assert from "node:assert/strict";
import { cpSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ServerProcess } from "../../test/framework/server-process.ts";
import { threadCpuMs } from "../context.ts";
import { peerClient } from "./interface-lines.ts";
import { cpuMsOf, type Line, type Measure, newPath, type Site } from "./site.ts";

const calls = 1000;
const putsPerTxn = 128;

const inNode = (script: string, project: string): Promise<number> =>
  cpuMsOf(["node", "--input-type=module"], `import assert from "node:assert";\n${script}`, project);

/** Counts the application's process. `scriptOf` gets the path of a data directory. */
function embedded(scriptOf: (site: Site, dataDir: string) => string, { hasData = false } = {}): Measure {
  return async (site, [project]) => {
    const dataDir = newPath(site);
    if (hasData) cpSync(site.server.dataDir, dataDir, { recursive: true });

    const script = `const { Etcd, EtcdCluster } = await import("etclite");\n${scriptOf(site, JSON.stringify(dataDir))}`;
    return inNode(script, project!).finally(() => rmSync(dataDir, { recursive: true, force: true }));
  };
}

/** Counts an etcd from its start, and the application's process, whose script has `url`. */
function besideEtcd(scriptOf: (site: Site) => string, { hasData = false } = {}): Measure {
  return async (site, [project]) => {
    const dir = newPath(site);
    if (hasData) cpSync(site.server.dataDir, join(dir, "data"), { recursive: true });

    const server = await ServerProcess.start({ binary: site.subject.binary, dir });
    try {
      // Polling /health would add its own CPU time.
      await server.logged(/ready to serve client/);
      const clientMs = await inNode(`const url = "${server.url}";\n${scriptOf(site)}`, project!);
      assert.equal(server.exit, undefined);
      return clientMs + threadCpuMs(server);
    } finally {
      await server.kill();
      rmSync(dir, { recursive: true });
    }
  };
}

const withEtcd = (statement: string) => (_: Site, dataDir: string) =>
  `const etcd = await Etcd.start({ dataDir: ${dataDir} });\n${statement}\nawait etcd.close();`;
const withEtcd3 = (statement: string) => `${peerClient}\n${statement}\nclient.close();`;

/** Returns the path of a file with as many keys as the site has. */
function writeSeed(site: Site): string {
  const path = `${newPath(site)}.json`;
  const entryAt = (_: unknown, at: number) => ({
    key: `/seed/${at}`,
    value: `${at}`.padEnd(site.valueBytes, "v"),
  });
  writeFileSync(path, JSON.stringify(Array.from({ length: site.keys }, entryAt)));
  return JSON.stringify(path);
}

const seeded = (site: Site, dataDir: string) => `
const cluster = await EtcdCluster.start({ members: 1, dataDir: ${dataDir}, seed: ${writeSeed(site)} });
const client = await (await import("etclite/client")).connect(cluster.endpoints);
assert.equal(await client.kv.count("/seed/"), ${site.keys});
await client.close();
await cluster.close();`;

const seededByClient = (site: Site) =>
  withEtcd3(`
const entries = JSON.parse(process.getBuiltinModule("node:fs").readFileSync(${writeSeed(site)}, "utf8"));
for (let at = 0; at < entries.length; at += ${putsPerTxn}) {
  const puts = entries.slice(at, at + ${putsPerTxn}).map(({ key, value }) => client.put(key).value(value));
  await client.if("/seed", "Version", "==", 0).then(...puts).commit();
}
assert.equal(await client.getAll().prefix("/seed/").count(), ${site.keys});`);

const jsonGets = (fetch: string, url: string) => `
const request = (path, body) => new Request(${url} + path, { method: "POST", body: JSON.stringify(body) });
await ${fetch}(request("/v3/kv/put", { key: "aw==", value: "dg==" }));
for (let done = 0; done < ${calls}; done++)
  assert.equal((await (await ${fetch}(request("/v3/kv/range", { key: "aw==" }))).json()).count, "1");`;

const hasData = true;

export const libraryLines: Readonly<Record<string, Line>> = {
  "start and a put": {
    measure: embedded(withEtcd('await etcd.client.kv.put("key", "1");')),
    peer: besideEtcd(() => withEtcd3('await client.put("key").value("1");')),
    isFixed: true,
  },
  "start on existing data and a get": {
    measure: embedded(withEtcd('assert.ok(await etcd.client.kv.get("/few"));'), { hasData }),
    peer: besideEtcd(() => withEtcd3('assert.ok(await client.get("/few"));'), { hasData }),
  },
  "start with a seed": { measure: embedded(seeded), peer: besideEtcd(seededByClient) },
  "start and gets through Etcd.fetch": {
    measure: embedded(withEtcd(jsonGets("etcd.fetch", '"http://localhost"'))),
    peer: besideEtcd(() => jsonGets("fetch", "url")),
    isFixed: true,
  },
};

/** Compares `ctl history`, `ls` and `diff` with a model. The `provisioning` suite repeats this on etcd. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { connect, type EtcdClient } from "../../../src/client/entry/client.ts";
import { Random } from "../../framework/random.ts";
import { Ctl, startCluster, timeout } from "./site.ts";

interface Site {
  readonly ctl: Ctl;
  readonly client: EtcdClient;
  /** The number of watch streams that the server has seen. */
  watchCount(): Promise<number>;
}

async function withSite(use: (site: Site) => Promise<void>): Promise<void> {
  const cluster = await startCluster(1, "--unsafe-no-fsync");
  const client = await connect({ endpoints: cluster.urls });
  const watchCount = async () => {
    const metrics = await (await fetch(`${cluster.urls[0]}/metrics`)).text();
    return Number(/^grpc_server_started_total\{grpc_method="Watch".* (\d+)$/m.exec(metrics)?.[1] ?? 0);
  };
  try {
    await use({ ctl: Ctl.of(cluster), client, watchCount });
  } finally {
    await client.close();
    await cluster.stop();
  }
}

const linesOf = (text: string): string[] => text.split("\n").slice(0, -1);
const decode = (base64 = ""): string => Buffer.from(base64, "base64").toString();

/** Returns the revision and the value of each version. A deletion has an empty value. */
async function historyOf(ctl: Ctl, key: string, limit: number): Promise<string[]> {
  const lines = linesOf(await ctl.run(`history ${key} --limit ${limit} -w json`));
  return lines.map((line) => JSON.parse(line).kv).map((kv) => `${kv.mod_revision} ${decode(kv.value)}`);
}

/** Lists one level, or all, straight from the definition. */
function treeOf(keys: readonly string[], prefix: string, isRecursive: boolean, depth = 0): string[] {
  const entryOf = (key: string) => key.slice(0, key.indexOf("/", prefix.length) + 1 || undefined);
  const below = keys.filter((key) => key.startsWith(prefix));
  return [...Map.groupBy(below, entryOf)].flatMap(([entry, members]) => {
    const isBranch = entry.length > prefix.length && entry.endsWith("/");
    const line = "  ".repeat(depth) + (depth === 0 ? entry : entry.slice(prefix.length));
    return [line, ...(isBranch && isRecursive ? treeOf(members, entry, true, depth + 1) : [])];
  });
}

describe("browsing keys", () => {
  it("history shows the latest versions for any limit, across deletions and compactions", { timeout }, () =>
    withSite(async ({ ctl, client }) => {
      const random = new Random(1);
      let revision = await ctl.revision();
      let versions: { readonly revision: number; readonly value: string }[] = [];
      const put = async (count: number) => {
        for (let at = 0; at < count; at++) {
          for (; random.chance(0.3); revision++) await client.kv.put("other", "");
          await client.kv.put("key", `v${at}`);
          versions.push({ revision: ++revision, value: `v${at}` });
        }
      };
      const remove = async () => {
        await client.kv.delete("key");
        versions.push({ revision: ++revision, value: "" });
      };
      const compactAllBut = async (count: number) => {
        versions = versions.slice(-count);
        await ctl.run(`compact ${versions[0]!.revision}`);
      };

      const steps = [
        async () => {},
        () => put(5),
        remove,
        () => put(60),
        () => compactAllBut(40),
        () => compactAllBut(3),
        () => compactAllBut(1),
        remove,
        () => put(2100),
      ];
      for (const step of steps) {
        await step();
        const all = versions.map(({ revision, value }) => `${revision} ${value}`);
        for (const limit of [0, 1, 5, 32, 33, 50, 60, 61, 1050]) {
          assert.deepEqual(await historyOf(ctl, "key", limit), all.slice(-limit), `${step}, limit ${limit}`);
        }
      }
    }),
  );

  it("history needs no watch for a few versions of a key that has them", { timeout }, () =>
    withSite(async ({ ctl, client, watchCount }) => {
      for (let at = 0; at < 10; at++) await client.kv.put("key", `v${at}`);
      assert.equal((await historyOf(ctl, "key", 10)).length, 10);
      assert.equal(await watchCount(), 0);

      assert.equal((await historyOf(ctl, "key", 11)).length, 10);
      assert.equal(await watchCount(), 1);
    }),
  );

  it("ls lists levels and branches that span pages", { timeout }, () =>
    withSite(async ({ ctl }) => {
      const random = new Random(2);
      const tail = () => Array.from({ length: random.below(9) }, () => random.pick([..."abc//"])).join("");
      const made = Array.from(
        { length: 3000 },
        () => random.pick(["a/", "b", `c${random.below(300)}`]) + tail(),
      );
      const keys = [...new Set(made)].sort();
      await ctl.import({ keys: Object.fromEntries(keys.map((key) => [key, "v"])) });

      for (const prefix of ["", "a/", "a", "c1", "none"]) {
        for (const isRecursive of [false, true]) {
          const listed = await ctl.run(`ls --recursive=${isRecursive} ${prefix}`.trim());
          assert.deepEqual(linesOf(listed), treeOf(keys, prefix, isRecursive));
        }
      }
    }),
  );

  it("ls and export include the keys beyond all text", { timeout }, () =>
    withSite(async ({ ctl, client }) => {
      const keys = ["00", "61", "f48fbfbe", "f48fbfbf", "f48fbfbf2f61", "ff", "ffff2f61"];
      for (const key of keys) await client.kv.put(Buffer.from(key, "hex"), "v");

      assert.equal(JSON.parse(await ctl.run("export")).length, keys.length);
      const listed = linesOf(await ctl.run("ls -w json")).map((line) => JSON.parse(line).key);
      assert.deepEqual(
        listed.map((key) => Buffer.from(key, "base64").toString("hex")),
        keys.map((key) => key.replace(/2f61$/, "2f")),
      );
    }),
  );

  it("ls and diff print a line of JSON for each entry", { timeout }, () =>
    withSite(async ({ ctl, client }) => {
      const parsed = async (line: string) => linesOf(await ctl.run(line)).map((text) => JSON.parse(text));
      for (const key of ["a/changed", "a/gone"]) await client.kv.put(key, "old");
      const from = await ctl.revision();
      await client.kv.delete("a/gone");
      for (const key of ["a/changed", "b"]) await client.kv.put(key, "new");

      assert.deepEqual(await parsed("ls --recursive -w json"), [
        { key: btoa("a/"), depth: 0, is_branch: true },
        { key: btoa("a/changed"), depth: 1, is_branch: false },
        { key: btoa("b"), depth: 0, is_branch: false },
      ]);
      const changes = await parsed(`diff ${from} -w json`);
      assert.deepEqual(
        changes.map(({ change, kv, prev_kv }) => [change, decode(prev_kv?.value), decode(kv?.value)]),
        [
          ["modified", "old", "new"],
          ["deleted", "old", ""],
          ["added", "", "new"],
        ],
      );
      assert.equal(await ctl.run(`diff ${from}`), "~ a/changed = old -> new\n- a/gone = old\n+ b = new\n");
      assert.equal(
        await ctl.run(`diff ${from} --prefix b --prefix a/g --prefix a/go`),
        "- a/gone = old\n+ b = new\n",
      );
    }),
  );
});

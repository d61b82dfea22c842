/** Tests what the commands show while they work, in their help, and with `-w json`. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { ctl } from "../../../src/cmd/etcdctl/testing/run-ctl.ts";
import { runUtl } from "../../../src/cmd/etcdutl/main.ts";
import type { Cluster } from "../../framework/cluster/cluster.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { startCluster, timeout } from "../provisioning/site.ts";

describe("the output of etclite's commands", () => {
  const dir = scratchDir("command-output");
  let cluster: Cluster;
  const run = (line: string, env = {}) => ctl([...line.split(" "), "--endpoints", cluster.urls[0]!], { env });

  before(
    async () => {
      cluster = await startCluster(1);
    },
    { timeout },
  );
  after(() => cluster?.stop());

  it("has a bar for a long command, on a terminal only, and never on a line with text", async () => {
    const utl = async (line: string, isTerminal: boolean) => {
      let shown = "";
      const write = (text: string): void => {
        shown += text;
      };
      await runUtl(line.replaceAll("DIR", dir).split(" "), { out: write, err: write, isTerminal });
      return shown;
    };
    await run(`snapshot save ${join(dir, "saved.db")}`);

    for (const line of [
      "snapshot restore DIR/saved.db --data-dir DIR/data",
      "defrag --data-dir DIR/data",
      "repair --data-dir DIR/data",
      "export --data-dir DIR/data --to-etcd DIR/etcd",
      "import --from-etcd DIR/etcd --data-dir DIR/imported",
      "restore --from DIR/none --data-dir DIR/restored",
      "drill --from DIR/none",
    ]) {
      const shown = (await utl(line, true)).replaceAll("\x1b[K", "<erase>");
      assert.match(shown, /^\r\w+ing ━+·+ \d+ s<erase>/, line);
      assert.doesNotMatch(shown, /( s|%)<erase>(?!\r)/, line);
      if (/^(snapshot|export|import)/.test(line)) assert.match(shown, /\r\w+ing [━·]{30} \d+%<erase>/, line);
      assert.doesNotMatch(await utl(line, false), /[\r━]/, line);
    }
  });

  it("is JSON for utl export and import, and otherwise empty", async () => {
    const utl = async (line: string) => {
      let printed = "";
      const out = (text: string): void => {
        printed += text;
      };
      assert.equal(await runUtl(line.replaceAll("DIR", dir).split(" "), { out, err() {} }), 0, line);
      return printed;
    };
    await run(`snapshot save ${join(dir, "moved.db")}`);
    await utl("snapshot restore DIR/moved.db --data-dir DIR/a");

    assert.equal(await utl("export --data-dir DIR/a --to-etcd DIR/quiet"), "");
    const exported = await utl("export --data-dir DIR/a --to-etcd DIR/b -w json");
    const imported = await utl("import --from-etcd DIR/b --data-dir DIR/c -w json");
    assert.deepEqual(
      [JSON.parse(exported), JSON.parse(imported)],
      [{ dataDir: `${dir}/b` }, { dataDir: `${dir}/c` }],
    );
  });

  it("erases the bar of snapshot save before it logs", async () => {
    const args = ["snapshot", "save", join(dir, "shown.db"), "--endpoints", cluster.urls[0]!];
    const shown = (await ctl(args, { isTerminal: true })).err.replaceAll("\x1b[K", "<erase>");
    assert.match(shown, /%<erase>/);
    assert.doesNotMatch(shown, /%<erase>(?!\r)/);
  });

  it("lists the added flags in the help, unless it is invoked as etcdctl", async () => {
    const helpOf = async (isNamed: boolean) =>
      (await ctl(["user", "add", "--help"], { isNamed })).out + (await ctl(["options"], { isNamed })).out;
    for (const flag of ["--grant ", "--grant-key ", "--context ", "--cluster-secret-file "]) {
      assert.ok((await helpOf(false)).includes(flag), flag);
      assert.ok(!(await helpOf(true)).includes(flag), flag);
    }
  });

  it("is JSON for top, edit and context", async () => {
    const { members } = JSON.parse((await run("top --count 1 -w json")).out);
    assert.equal(members[0].status.leader, members[0].status.header.member_id);

    assert.deepEqual(JSON.parse((await run("edit key -w json", { EDITOR: "true" })).out), { changed: false });

    const env = { ETCDCTL_CONFIG: join(dir, "ctl.yaml") };
    writeFileSync(env.ETCDCTL_CONFIG, "contexts: { home: {}, work: {} }\n");
    assert.deepEqual(JSON.parse((await run("context work -w json", env)).out), { current: "work" });
    const listed = JSON.parse((await run("context -w json", env)).out);
    assert.deepEqual(listed, { current: "work", contexts: ["home", "work"] });
  });

  it("names --command-timeout when defrag exceeds it", async () => {
    assert.match((await run("defrag")).out, /^Finished defragmenting/);
    assert.match((await run("defrag", { ETCDCTL_COMMAND_TIMEOUT: "1ns" })).err, /raise --command-timeout/);
  });
});

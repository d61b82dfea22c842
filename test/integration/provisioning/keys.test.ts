/** `ctl export` and `ctl import` of keys. */
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the files contain references to variables.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import type { Cluster } from "../../framework/cluster/cluster.ts";
import { Random } from "../../framework/random.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { cleanEnvironment } from "../../framework/server-process.ts";
import { sourceCommand } from "../../framework/source-server.ts";
import { Ctl, entries, inputOf, startCluster, timeout } from "./site.ts";

describe("keys in a file", { timeout }, () => {
  let cluster: Cluster;
  let ctl: Ctl;
  before(async () => {
    cluster = await startCluster(1);
    ctl = Ctl.of(cluster);
  });
  after(() => cluster.close());

  it("are all written although nobody reads the output", async () => {
    const { binary, leadingArgs = [] } = sourceCommand();
    const args = [
      ...leadingArgs,
      "ctl",
      `--endpoints=${cluster.urls.join()}`,
      "--command-timeout=20s",
      "import",
      "-",
    ];
    const child = spawn(binary, args, { env: cleanEnvironment() });
    child.stdout.destroy();
    child.stdin.end(inputOf(entries("/unread/", 3_000)));

    assert.deepEqual(await once(child, "exit"), [0, null]);
    assert.equal(await ctl.run("del --prefix /unread/"), "3000\n");
  });

  it("are planned without a write, and then written in one revision, once", async () => {
    await ctl.import({ keys: { "/a/same": "1", "/a/changed": "1", "/a/old": "1", "/ab": "outside" } });
    await ctl.run(`put /a/lock held --lease ${await ctl.grantLease()}`);
    const file = 'keys:\n  /a/same: 1\n  /a/changed: 2\n  "/a/new\\e\\n": 3\n';
    const start = await ctl.revision();

    const expected =
      "~ key /a/changed\n+ key /a/new\\x1b\\x0a\n- key /a/old\n" +
      "Keys: 1 created, 1 updated, 1 deleted, 1 unchanged, 1 kept for a lease, in one transaction.\n";
    assert.equal(await ctl.import(file, "--prune /a/ --dry-run"), expected);
    assert.equal(await ctl.revision(), start);
    assert.equal(await ctl.import(file, "--prune /a/ --prune /a/s"), expected);

    const again = JSON.parse(await ctl.import(file, "--prune /a/ -w json"));
    assert.deepEqual([again.changes, again.keys.unchanged, again.complete], [[], 3, true]);
    assert.equal(await ctl.revision(), start + 1);
    assert.equal(await ctl.run("get /ab --print-value-only"), "outside\n");
    assert.equal(await ctl.run("get /a/lock --print-value-only"), "held\n");
  });

  it("never prune against an empty file, a truncated export or a mistyped prefix", async () => {
    await ctl.import(entries("/p/", 3));
    const exported = await ctl.run("export /p/");
    await ctl.refuses("", "--prune /p/", /standard input:1:1: the file is empty/);
    await ctl.refuses("[\n\n]\n", "--prune /p/", /no key below this prefix/);
    await ctl.refuses(exported, "--prune /q/", /no key below this prefix/);
    await ctl.refuses(exported, "--prune=", /a prefix that is not empty/);
    await ctl.refuses(exported.slice(0, exported.lastIndexOf(",\n")), "--prune /p/", /standard input:3:/);
  });

  it("are not written if the file or the deletions exceed the memory", async () => {
    await ctl.import(entries("/m/", 100));
    const start = await ctl.revision();
    const tryImport = (count: number) =>
      ctl.try("import - --prune /m/", { input: inputOf(entries("/m/", count, "new")), spareBytes: 10_000 });

    const [file, deletions] = [await tryImport(100), await tryImport(1)];
    assert.match(file.err, /^Error: standard input: the file needs more than .* of memory/);
    assert.match(deletions.err, /^Error: the list of keys to prune needs more .*: prune longer prefixes/);
    assert.deepEqual([file.status, deletions.status, await ctl.revision()], [3, 1, start]);
    await ctl.run("del --prefix /m/");
  });

  it("keep their leases in the cluster, and bring their own while those exist", async () => {
    const lease = await ctl.grantLease();
    await ctl.run(`put /l/a 1 --lease ${lease}`);
    const omitted = await ctl.try("export /l/");
    assert.deepEqual(
      [omitted.out, omitted.err],
      ["[\n\n]\n", "Omitted 1 key with a lease. --leased includes them.\n"],
    );

    await ctl.import({ keys: { "/l/a": "2" } });
    const exported = await ctl.run("export /l/ --leased");
    assert.deepEqual(JSON.parse(exported), [{ key: "/l/a", value: "2", lease: lease.replace(/^0+/, "") }]);

    await ctl.run("del /l/a");
    await ctl.import(exported);
    assert.equal(await ctl.run("export /l/ --leased"), exported);

    await ctl.run(`lease revoke ${lease}`);
    const { out, err } = await ctl.try("import -", { input: exported });
    assert.match(out + err, /0 created.* 1 skipped\.\nSkipped the key \/l\/a: its lease has ended/);
  });

  it("are all validated before the first batch", async () => {
    const large = { key: "/v/z", value: "x".repeat(1_600_000) };
    await ctl.refuses(
      [...entries("/v/", 300), large],
      "",
      /input:1:\d+: the key \/v\/z .* --max-request-bytes/,
    );
    await ctl.refuses({ keys: entries("/v/", 300), users: { new: {} } }, "", /the user new is new/);
  });

  it("are the leaves of any file with --under, also in a dry run and a prune", async () => {
    await ctl.import("db: {host: a, port: 1}", "--under /u/");
    const plan = await ctl.import("db: {host: b}", "--under /u/ --prune /u/ --dry-run");
    assert.match(plan, /^~ key \/u\/db\/host\n- key \/u\/db\/port\n/);

    await ctl.import(await ctl.run("export /u/"), "--under /u2");
    assert.equal(await ctl.run("get --prefix /u2/"), "/u2/u/db/host\na\n/u2/u/db/port\n1\n");
    assert.doesNotMatch(await ctl.import("db: {host: b}", "--under /u --prune /u --dry-run"), /\/u2/);
    await ctl.refuses("a: b", "--under=", /--under needs a prefix/);
  });

  it("are found among many others", async () => {
    const all = entries("/m/", 3000);
    await ctl.import(all);
    const few = all.filter((_, at) => at % 100 === 0);
    assert.match(
      await ctl.import([...few, { key: "/m/01001", value: "new" }]),
      /1 updated, 0 deleted, 30 unchanged/,
    );
  });

  it("do not overwrite a concurrent write, and are completed by another run", async () => {
    await ctl.run("put /c/stale 1");
    const input = inputOf(entries("/c/", 300));
    const onOut = (): void => ctl.runBlocking("put /c/00200 theirs");
    const { status, out, err } = await ctl.try("import - --prune /c/", { input, onOut });
    assert.match(err, /another client has changed the key \/c\/00200 .* Applied 128 of 301 changes\. Run/);
    assert.deepEqual([status, out.split("\n").length - 1], [1, 128]);
    assert.equal(await ctl.run("get /c/00200 --print-value-only"), "theirs\n");
    assert.equal(await ctl.run("get /c/stale --print-value-only"), "1\n");

    assert.match(await ctl.import(input, "--prune /c/"), /- key \/c\/stale\n.* in 3 batches, not atomically/);
    assert.deepEqual(JSON.parse(await ctl.run("export /c/")), JSON.parse(input));
  });

  it("are no conflict if another client has made the same change", async () => {
    await ctl.import(entries("/s/old", 2));
    const keys = entries("/s/", 200);
    let isFirst = true;
    const onOut = (): void => {
      if (isFirst) for (const line of ["put /s/00150 v", "del /s/old00000"]) ctl.runBlocking(line);
      isFirst = false;
    };
    await ctl.run("import - --prune /s/", { input: inputOf(keys), onOut });
    assert.deepEqual(JSON.parse(await ctl.run("export /s/")), keys);
  });

  it("are all written although a key to prune has changed", async () => {
    await ctl.run("put /busy/old 1");
    const onOut = (): void => ctl.runBlocking("put /busy/old 2");
    const { err } = await ctl.try("import - --prune /busy/", {
      input: inputOf(entries("/busy/", 130)),
      onOut,
    });
    assert.match(err, /has changed the key \/busy\/old .* Applied 130 of 131 changes/);
  });

  it("do not prune a key that has got a lease since the plan", async () => {
    await ctl.run("put /d/lock free");
    const lease = await ctl.grantLease();
    const onOut = (): void => ctl.runBlocking(`put /d/lock held --lease ${lease}`);
    const { err } = await ctl.try("import - --prune /d/", { input: inputOf(entries("/d/", 128)), onOut });
    assert.match(err, /has changed the key \/d\/lock/);
    assert.equal(await ctl.run("get /d/lock --print-value-only"), "held\n");
  });

  it("stop between two batches at Ctrl+C", async () => {
    const onOut = (): void => void process.listeners("SIGINT").at(-1)?.("SIGINT");
    const { status, err } = await ctl.try("import -", { input: inputOf(entries("/i/", 300)), onOut });
    assert.match(err, /interrupted\. Applied 128 of 300 changes\./);
    assert.equal(status, 5);
    assert.equal(JSON.parse(await ctl.run("export /i/")).length, 128);
  });

  it("are exported from one revision, or as an invalid file after a compaction", async () => {
    const keys = entries("/r/", 50);
    await ctl.import(keys);
    const revision = await ctl.revision();
    const during = await ctl.run("export /r/", { onOut: () => ctl.runBlocking("put /r/00049 later") });
    assert.deepEqual(JSON.parse(during), keys);
    assert.equal(await ctl.run(`export /r/ --rev ${revision}`), during);

    const onOut = (): void => ctl.runBlocking(`compact ${revision + 1}`);
    const { status, out, err } = await ctl.try(`export /r/ --rev ${revision}`, { onOut });
    assert.match(err, /has been compacted; the output is incomplete/);
    assert.equal(status, 1);
    await ctl.refuses(out, "--prune /r/", /standard input:9:/);
  });

  it("survive an export and an import, whatever their bytes", async () => {
    const pieces = ['"', "\\", "\n", "\0", "\x7f", "\u0085", "\u2028", "\ufeff", "ü", "👋", "${A}", "0", " "];
    for (let seed = 1; seed <= 12; seed++) {
      const random = new Random(seed);
      const piece = (): Uint8Array =>
        random.chance(0.1) ? random.bytes(1) : Buffer.from(random.pick(pieces));
      const bytes = (): Buffer => Buffer.concat(Array.from({ length: random.below(6) }, piece));
      const base64Pair = () =>
        [
          Buffer.concat([Buffer.from("/x/"), bytes()]).toString("base64"),
          bytes().toString("base64"),
        ] as const;
      const wanted = new Map(Array.from({ length: random.between(1, 400) }, base64Pair));
      const assertStored = async (): Promise<void> => {
        const { kvs } = JSON.parse(await ctl.run("get --prefix /x/ -w json"));
        const stored = (kvs as Record<string, string>[]).map(({ key, value = "" }) => [key, value] as const);
        assert.deepEqual(new Map(stored), wanted, `seed ${seed}`);
      };

      await ctl.import(
        [...wanted].map(([key, value]) => ({ key, value, encoding: "base64" })),
        "--prune /x/",
      );
      await assertStored();

      const exported = await ctl.run("export /x/");
      await ctl.run("del --prefix /x/");
      await ctl.import(exported);
      await assertStored();
      assert.equal(await ctl.run("export /x/"), exported);
      assert.deepEqual(JSON.parse(await ctl.import(exported, "--prune /x/ --dry-run -w json")).changes, []);
    }
  });
});

describe("an import", { timeout }, () => {
  async function withCluster(
    size: number,
    flags: string[],
    test: (ctl: Ctl, cluster: Cluster) => Promise<void>,
  ) {
    const cluster = await startCluster(size, ...flags);
    try {
      await test(Ctl.of(cluster), cluster);
    } finally {
      await cluster.close();
    }
  }

  it("stays within low limits of the server", () =>
    withCluster(1, ["--max-txn-ops=7", "--max-request-bytes=4096"], async (ctl) => {
      assert.match(await ctl.import(entries("/a/", 7)), /in one transaction/);
      assert.match(await ctl.import(entries("/b/", 70)), /in 10 batches/);

      const mixed = [...entries("/c/", 20, "x".repeat(1000)), ...entries("/d/", 2, "x".repeat(3900))];
      await ctl.import(mixed);
      assert.match(await ctl.import(mixed), /22 unchanged/);
      await ctl.refuses(entries("/e/", 1, "x".repeat(4096)), "", /--max-request-bytes/);
    }));

  it("writes a value that fits only into a plain put, and says that it was not compared", () =>
    withCluster(1, ["--max-request-bytes=4096"], async (ctl) => {
      const keys = [...entries(`/${"k".repeat(200)}`, 2, "x".repeat(3800)), ...entries("/small/", 2)];
      const out = await ctl.import(keys);
      assert.deepEqual(out.match(/\d: not compared/g), ["0: not compared", "1: not compared"]);
      assert.deepEqual(JSON.parse(await ctl.run("export")), keys);

      const changed = keys.map(({ key, value }) => ({ key, value: value.toUpperCase() }));
      const onOut = (): void => ctl.runBlocking(`put ${keys[0].key} theirs`);
      assert.match(
        (await ctl.try("import -", { input: inputOf(changed), onOut })).err,
        /another client has changed/,
      );
    }));

  it("gives the same result when several run at once", () =>
    withCluster(1, [], async (ctl) => {
      await ctl.import({ roles: { root: [] }, users: { root: { password: "top", roles: ["root"] } } });
      await ctl.run("auth enable");
      const root = ctl.with("--user=root:top");

      for (const version of ["a", "b"]) {
        const names = ["1", "2", "3"];
        const file = {
          keys: entries(`/r/${version}`, 300),
          roles: Object.fromEntries(names.map((name) => [name, [`read:/${version}/`]])),
          users: Object.fromEntries(names.map((name) => [name, { password: version, roles: [name] }])),
        };
        await Promise.all(names.map(() => root.import(file, "--prune /r/")));
        assert.match(
          await root.import(file, "--prune /r/"),
          /^Keys: 0 created, 0 updated, 0 deleted, 300 unchanged\.\n$/,
        );
      }
    }));

  it("plans a role or a user again that another client has changed first", () =>
    withCluster(1, [], async (ctl) => {
      await ctl.import({
        roles: { kept: ["read:/old/"], gone: [] },
        users: { root: { password: "top", roles: ["root"] }, old: { password: "p", roles: ["kept"] } },
      });
      const file = {
        keys: { a: "1" },
        roles: { kept: [], new: ["read:/new/"], gone: { absent: true } },
        users: { old: { roles: [] }, new: { password: "mine", roles: ["new"] } },
      };
      const theirs = {
        roles: { kept: [], new: ["write:/theirs/"], gone: { absent: true } },
        users: { old: { roles: [] }, new: { password: "theirs", roles: ["kept"] } },
      };
      const path = join(scratchDir("theirs"), "theirs.json");
      writeFileSync(path, inputOf(theirs));

      let isFirst = true;
      const onOut = (): void => {
        if (isFirst) ctl.runBlocking(`import ${path}`);
        isFirst = false;
      };
      assert.match(
        await ctl.run("import -", { input: inputOf(file), onOut }),
        /^\+ key a\n\+ role new: read:.*\n\+ user new: role new\n- user new: role kept\n- role new: write:.*\n~ user new: password\nKeys/,
      );

      await ctl.run("auth enable");
      await ctl.with("--user=new:mine").run("get /new/a");
      assert.doesNotMatch(await ctl.with("--user=root:top").import(file), /Roles/);
    }));

  it("raises no alarm in a dry run that exceeds the quota", () =>
    withCluster(1, ["--quota-backend-bytes=1000000"], async (ctl) => {
      assert.match(await ctl.import(entries("/a/", 3, "x".repeat(1_200_000)), "--dry-run"), /3 created/);
      assert.equal(await ctl.run("alarm list"), "");
    }));

  it("uses high limits of the server for one transaction", () =>
    withCluster(1, ["--max-txn-ops=1000", "--max-request-bytes=8000000"], async (ctl) => {
      const start = await ctl.revision();
      assert.match(await ctl.import(entries("/a/", 1000, "x".repeat(3000))), /in one transaction/);
      assert.equal(await ctl.revision(), start + 1);
      assert.match(await ctl.import(entries("/b/", 1001)), /in 2 batches/);
    }));

  it("and an export avoid a frozen member", () =>
    withCluster(3, [], async (ctl, cluster) => {
      const leader = await cluster.waitForLeader();
      const follower = cluster.members.find((member) => member !== leader);
      const onOut = (): void => follower.signal("SIGSTOP");

      // Neither a timeout nor a periodic ping ends the wait for that member.
      const withoutTimeouts = ctl.with(
        "--command-timeout=1h",
        "--keepalive-time=1h",
        "--keepalive-timeout=3s",
      );
      const keys = entries("/f/", 1280);
      assert.match(await withoutTimeouts.run("import -", { input: inputOf(keys), onOut }), /1280 created/);

      follower.signal("SIGCONT");
      await cluster.ready();
      assert.deepEqual(JSON.parse(await withoutTimeouts.run("export /f/", { onOut })), keys);
      follower.signal("SIGCONT");
    }));

  it("and an export continue when the leader is killed", () =>
    withCluster(3, [], async (ctl, cluster) => {
      const keys = entries("/k/", 1280);
      const start = await ctl.revision();
      let leader = await cluster.waitForLeader();
      const onOut = (): void => leader.signal("SIGKILL");

      assert.match(await ctl.run("import -", { input: inputOf(keys), onOut }), /1280 created/);
      assert.equal(await ctl.revision(), start + 10);

      await leader.kill();
      await cluster.startMember(leader);
      await cluster.ready();
      leader = await cluster.waitForLeader();
      assert.deepEqual(JSON.parse(await ctl.run("export /k/", { onOut })), keys);
    }));
});

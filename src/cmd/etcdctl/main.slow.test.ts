import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { errors } from "../../codec/errors/table.ts";
import { decode, encode } from "../../codec/messages.ts";
import type { GrpcHandler } from "../../transport/grpc.ts";
import { TestServer } from "../../transport/testing/test-server.ts";
import { ctl } from "./testing/run-ctl.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-ctl-"));
after(() => rmSync(dir, { recursive: true, force: true }));

const single = (respond: (message: Uint8Array) => Uint8Array): GrpcHandler => ({
  kind: "single",
  onRequest: (call, message) => call.respond(respond(message)),
});

async function withServer(
  routes: Readonly<Record<string, GrpcHandler>>,
  run: (endpoint: string) => Promise<void>,
): Promise<void> {
  const server = await TestServer.start({ routes: new Map(Object.entries(routes)) });
  try {
    await run(`127.0.0.1:${server.port}`);
  } finally {
    await server.stop();
  }
}

const kv = {
  key: Buffer.from("k"),
  value: Buffer.from("v\xff", "latin1"),
  mod_revision: 7n,
  create_revision: 3n,
};
const header = { cluster_id: 2n ** 64n - 1n, member_id: 255n, revision: 9n, raft_term: 2n };

describe("etcdctl", () => {
  it("prints a response in every format", () =>
    withServer(
      {
        "/etcdserverpb.KV/Range": single(() => encode("RangeResponse", { header, kvs: [kv], count: 1n })),
      },
      async (endpoint) => {
        const get = async (...more: string[]) =>
          (await ctl(["get", "k", "--endpoints", endpoint, ...more])).out;
        assert.equal(await get("--hex"), "\\x6b\n\\x76\\xff\n");
        assert.equal(await get("--print-value-only", "--hex"), "\\x76\\xff\n");
        assert.equal(
          await get("-w", "json"),
          '{"header":{"cluster_id":18446744073709551615,"member_id":255,"revision":9,"raft_term":2},' +
            '"kvs":[{"key":"aw==","create_revision":3,"mod_revision":7,"value":"dv8="}],"count":1}\n',
        );
        assert.match(await get("-w", "fields"), /^"ClusterID" : 18446744073709551615\n/);
        assert.match(await get("-w", "fields"), /^"Value" : "v\\xff"$/m);
        const rejected = await ctl(["get", "k", "--endpoints", endpoint, "-w", "table"]);
        assert.deepEqual(rejected, {
          status: 4,
          out: "",
          err: "Error: table not supported as output format\n",
        });
      },
    ));

  it("builds the request from the flags", async () => {
    let received: Uint8Array = new Uint8Array(0);
    await withServer(
      {
        "/etcdserverpb.KV/Range": single((message) => {
          received = message;
          return encode("RangeResponse", {});
        }),
      },
      async (endpoint) => {
        const request = async (...words: string[]) => {
          const { status, err } = await ctl(["get", "--endpoints", endpoint, ...words]);
          assert.equal(status, 0, err);
          return decode("RangeRequest", received);
        };
        const all = await request("", "--prefix");
        assert.deepEqual([...all.key, ...all.range_end], [0, 0]);
        const prefix = await request("a\u00ff", "--prefix", "--limit=5", "--rev", "3", "--consistency=s");
        assert.deepEqual([...prefix.range_end], [0x61, 0xc3, 0xc0]);
        assert.deepEqual([prefix.limit, prefix.revision, prefix.serializable], [5n, 3n, true]);
        const early = await ctl(["--endpoints", endpoint, "--consistency", "s", "get", "a"]);
        assert.equal(early.status, 0, early.out + early.err);
        assert.equal(decode("RangeRequest", received).serializable, true);
        const sorted = await request("a", "z", "--sort-by=create", "--order=descend");
        assert.deepEqual([sorted.sort_target, sorted.sort_order], [2, 2]);
      },
    );
  });

  it("reads transactions", async () => {
    let received = decode("TxnRequest", new Uint8Array(0));
    await withServer(
      {
        "/etcdserverpb.KV/Txn": single((message) => {
          received = decode("TxnRequest", message);
          return encode("TxnResponse", { succeeded: true, responses: [{ response_put: {} }] });
        }),
      },
      async (endpoint) => {
        const input = 'mod("a\\xff") > "7"\nlease("b") = "1f"\n\nput "x y" \'z\'\n\ndel k --prefix\n\n';
        const { out, status } = await ctl(["txn", "--endpoints", endpoint], { input });
        assert.deepEqual([status, out], [0, "SUCCESS\n\nOK\n"]);
      },
    );
    assert.deepEqual([...received.compare[0]!.key], [0x61, 0xff]);
    assert.deepEqual([received.compare[0]!.result, received.compare[0]!.mod_revision], [1, 7n]);
    assert.equal(received.compare[1]!.lease, 0x1fn);
    assert.equal(Buffer.from(received.success[0]!.request_put!.key).toString(), "x y");
    assert.equal(Buffer.from(received.failure[0]!.request_delete_range!.range_end).toString(), "l");
  });

  it("ignores a byte order mark before a transaction, and keeps one at the end of a key", async () => {
    let key = "";
    const deleting = single((message) => {
      key = Buffer.from(decode("TxnRequest", message).success[0]!.request_delete_range!.key).toString();
      return encode("TxnResponse", { succeeded: true });
    });
    await withServer({ "/etcdserverpb.KV/Txn": deleting }, async (endpoint) => {
      await ctl(["txn", "--endpoints", endpoint], { input: "\ufeff\ndel k\ufeff \u0085\n\n\n" });
    });
    assert.equal(key, "k\ufeff");
  });

  it("exits with etcd's error message and status", () =>
    withServer(
      { "/etcdserverpb.KV/Range": { kind: "single", onRequest: (call) => call.fail(errors.compacted()) } },
      async (endpoint) => {
        const { status, err } = await ctl(["get", "a", "--endpoints", endpoint]);
        assert.equal(status, 1);
        assert.equal(err.trimEnd().split("\n").at(-1), `Error: ${errors.compacted.text}`);
        assert.deepEqual(await ctl(["put"]), {
          status: 128,
          out: "",
          err: "Error: put command needs 1 argument and input from stdin or 2 arguments\n",
        });
      },
    ));

  it("reads settings from variables and contexts, with flags taking precedence", () =>
    withServer(
      { "/etcdserverpb.KV/Range": single(() => encode("RangeResponse", { header, kvs: [kv] })) },
      async (endpoint) => {
        const path = join(dir, "ctl.yaml");
        const text = `# mine\ncurrent-context: a\ncontexts:\n  a: { endpoints: [${endpoint}], write-out: json }\n  b: { endpoints: [127.0.0.1:1], command-timeout: 50ms }\n`;
        writeFileSync(path, text);
        const env = { ETCDCTL_CONFIG: path };
        assert.match((await ctl(["get", "k"], { env })).out, /^\{"header"/);
        assert.match((await ctl(["get", "k", "-w", "fields"], { env })).out, /^"ClusterID"/);
        const variable = { ...env, ETCDCTL_WRITE_OUT: "fields" };
        assert.match((await ctl(["get", "k"], { env: variable })).out, /^"ClusterID"/);
        assert.equal((await ctl(["get", "k", "--context", "b"], { env })).status, 1);
        assert.equal((await ctl(["get", "k", "--context", "c"], { env })).status, 128);
        assert.equal((await ctl(["context"], { env })).out, "* a\n  b\n");
        assert.equal((await ctl(["context", "b"], { env })).out, "b is the current context\n");
        assert.match(readFileSync(path, "utf8"), /^# mine\ncurrent-context: b\n/);
        const missing = await ctl(["get", "k"], { env: { ETCDCTL_CONFIG: join(dir, "nosuch") } });
        assert.match(missing.err, /^Error: ETCDCTL_CONFIG: file not found: /);
        writeFileSync(path, "");
        assert.equal((await ctl(["get", "k", "--endpoints", endpoint], { env })).status, 0, "an empty file");
        const both = { env: { ETCDCTL_ENDPOINTS: endpoint } };
        const shadowed = await ctl(["get", "k", "--endpoints", endpoint], both);
        assert.equal(shadowed.status, 1);
        assert.match(shadowed.err, /^Error: both --endpoints and ETCDCTL_ENDPOINTS are set: /);
        const named = await ctl(["get", "k", "--endpoints", endpoint], { ...both, isNamed: true });
        assert.equal(named.status, 1);
        assert.match(named.err, /conflicting environment variable is shadowed/);
      },
    ));

  it("does not mix the context's credentials with those from flags or variables", () =>
    withServer(
      {
        "/etcdserverpb.Auth/Authenticate": single((message) => {
          const { name, password } = decode("AuthenticateRequest", message);
          return encode("AuthenticateResponse", { token: `${name} by ${password}` });
        }),
        "/etcdserverpb.KV/Range": {
          kind: "single",
          onRequest: (call) => {
            const value = Buffer.from(call.metadata.get("token") ?? "nobody");
            call.respond(encode("RangeResponse", { header, kvs: [{ ...kv, value }] }));
          },
        },
      },
      async (endpoint) => {
        const path = join(dir, "logins.yaml");
        const logins = {
          one: "user: me:mine",
          two: "user: me, password: mine",
          jwt: "auth-jwt-token: signed",
        };
        const contexts = Object.entries(logins).map(([name, login]) => `  ${name}: { ${login} }\n`);
        writeFileSync(path, `contexts:\n${contexts.join("")}`);
        const who = async (context: string, flags: string[], env = {}) => {
          const words = ["get", "k", "--print-value-only", "--endpoints", endpoint, "--context", context];
          return (await ctl([...words, ...flags], { env: { ETCDCTL_CONFIG: path, ...env } })).out.trim();
        };
        for (const context of Object.keys(logins)) {
          const own = context === "jwt" ? "signed" : "me by mine";
          assert.equal(await who(context, []), own);
          assert.equal(await who(context, ["--user", "root:r"]), "root by r");
          assert.equal(
            await who(context, ["--user", "root"]),
            "root by secret",
            "the password is prompted for",
          );
          assert.equal(await who(context, ["--user", ""]), "nobody");
          assert.equal(await who(context, [], { ETCDCTL_USER: "root:r" }), "root by r");
          assert.equal(await who(context, ["--auth-jwt-token", "other"]), "other");
        }
        assert.equal(await who("one", [], { ETCDCTL_PASSWORD: "new" }), "me by new");
        assert.equal(await who("two", [], { ETCDCTL_PASSWORD: "new" }), "me by new");
        assert.equal(await who("jwt", [], { ETCDCTL_PASSWORD: "new" }), "signed");
        writeFileSync(path, "contexts: { srv: { discovery-srv: nosuch.invalid } }");
        assert.equal(await who("srv", []), "nobody", "--endpoints overrides discovery-srv");
      },
    ));

  it("explains how to select one member for a snapshot, unless invoked as etcdctl", async () => {
    const words = ["snapshot", "save", join(dir, "two.db"), "--endpoints=a:1,b:1"];
    assert.match((await ctl(words)).err, /not multiple \[a:1 b:1\]; select one with --endpoints/);
    assert.match((await ctl(words, { isNamed: true })).err, /not multiple \[a:1 b:1\]\n$/);
  });

  it("reports a denied snapshot in etcdctl's format", () => {
    const reject: GrpcHandler = {
      kind: "single",
      onRequest: (call) => call.fail(errors.permissionDenied()),
    };
    return withServer({ "/etcdserverpb.Maintenance/Snapshot": reject }, async (endpoint) => {
      const path = join(dir, "refused.db");
      const { status, err } = await ctl(["snapshot", "save", path, "--endpoints", endpoint]);
      assert.equal(status, 5);
      assert.match(err, /"failed to receive from snapshot stream; closing"/);
      assert.match(
        err,
        /\nError: rpc error: code = PermissionDenied desc = etcdserver: permission denied\n$/,
      );
    });
  });

  it("reads at a point in time and warns if the revision is imprecise", async () => {
    const received: { at: bigint; revision: bigint }[] = [];
    let at = 0n;
    const routes = {
      "/etclitepb.Explore/RevisionAt": single((message: Uint8Array) => {
        at = decode("RevisionAtRequest", message).time_ms;
        return encode("RevisionAtResponse", { revision: 7n, latest_revision: 9n, is_uncertain: true });
      }),
      "/etcdserverpb.KV/Range": single((message: Uint8Array) => {
        received.push({ at, revision: decode("RangeRequest", message).revision });
        return encode("RangeResponse", { header, kvs: [kv] });
      }),
    };
    await withServer(routes, async (endpoint) => {
      const get = (...words: string[]) => ctl(["get", "k", "--endpoints", endpoint, ...words]);
      const result = await get("--at-time", "2026-01-31T12:00:00Z");
      assert.deepEqual(received, [{ at: BigInt(Date.UTC(2026, 0, 31, 12)), revision: 7n }]);
      assert.match(
        result.err,
        /^revisions 7 to 9 were created within a second of that time; using 7\n.*revisions after 7/,
      );
      const before = Date.now();
      await get("--at-time", "1h30m");
      assert.ok(Math.abs(Number(received[1]!.at) - (before - 5_400_000)) < 60_000);
      for (const wrong of ["yesterday", "2026-13-01", "-5m"]) {
        const rejected = await get(`--at-time=${wrong}`);
        assert.equal(rejected.status, 128);
        assert.match(rejected.err, /is not a timestamp such as 2026-01-31T12:00:00Z, or an age such as 10m/);
      }
      assert.equal((await get("--at-time", "1m", "--rev", "3")).status, 128);
    });
    await withServer({}, async (endpoint) => {
      const { status, err } = await ctl(["get", "k", "--at-time", "1m", "--endpoints", endpoint]);
      assert.equal(status, 1);
      assert.match(
        err,
        /Error: --at-time: the server does not record revision timestamps; this flag requires etclite/,
      );
    });
  });

  it("lists one level of keys without reading the levels below", async () => {
    const keys = ["/a", "/b/1", "/b/2", "/b/3/x", "/c/1", "/d", "z"].map((key) => Buffer.from(key));
    let reads = 0;
    await withServer(
      {
        "/etcdserverpb.KV/Range": single((message) => {
          reads++;
          const { key, range_end } = decode("RangeRequest", message);
          const isOpen = range_end.length === 1 && range_end[0] === 0;
          const found = keys.filter(
            (one) => Buffer.compare(one, key) >= 0 && (isOpen || Buffer.compare(one, range_end) < 0),
          );
          return encode("RangeResponse", {
            kvs: found.map((one) => ({ ...decode("KeyValue", new Uint8Array(0)), key: one })),
          });
        }),
      },
      async (endpoint) => {
        const ls = async (...words: string[]) => (await ctl(["ls", "--endpoints", endpoint, ...words])).out;
        assert.equal(await ls("/"), "/a\n/b/\n/c/\n/d\n");
        assert.ok(reads <= 3, `${reads} reads`);
        assert.equal(await ls(), "/\nz\n");
        assert.equal(await ls("/b/", "--recursive"), "/b/1\n/b/2\n/b/3/\n  x\n");

        // Like etcd, this server has no Explore service.
        const sizes = await ctl(["ls", "--size", "--endpoints", endpoint]);
        assert.match(sizes.err, /^Error: --size: sizes are unavailable on this server/m);
        assert.equal(sizes.status, 1);
      },
    );
  });

  it("completes commands, flags and their values", async () => {
    const offers = async (...words: string[]) =>
      (await ctl(["__complete", ...words])).out.split("\n").map((line) => line.split("\t")[0]);
    assert.deepEqual(await offers("mem"), ["member", ":4", ""]);
    assert.deepEqual(await offers("member", "up"), ["update", ":4", ""]);
    assert.deepEqual(await offers("--endpoints", "x", "get", "--key"), ["--keys-only", "--key", ":4", ""]);
    assert.deepEqual(await offers("get", "-w", "j"), ["json", ":4", ""]);
    assert.deepEqual(await offers("get", "--write-out=f"), ["fields", ":4", ""]);
    assert.deepEqual(await offers("completion", "z"), ["zsh", ":4", ""]);
  });

  it("prints help as etcdctl does", async () => {
    const { out } = await ctl(["endpoint", "hashkv", "--help"]);
    assert.equal(
      out,
      [
        "Prints the KV history hash for each endpoint in --endpoints",
        "",
        "Usage:",
        "  etcdctl endpoint hashkv [flags]",
        "",
        "Flags:",
        "  -h, --help      help for hashkv",
        "      --rev int   maximum revision to hash (default: latest revision)",
        "",
        "Global Flags:",
        "      --cluster   use all endpoints from the cluster member list",
        'Use "etcdctl options" for a list of global command-line options (applies to all commands).',
        "",
      ].join("\n"),
    );
    const rejected = await ctl(["gett"]);
    assert.equal(rejected.status, 1);
    assert.match(
      rejected.err,
      /^Error: unknown command "gett" for "etcdctl"\n\nDid you mean this\?\n\tget\n/,
    );
    // "rm" shares no letter with "ls", so nothing is suggested.
    assert.doesNotMatch((await ctl(["rm"])).err, /Did you mean/);
    const restore = /etclite utl snapshot restore/;
    assert.match((await ctl(["snapshot"])).out, restore);
    assert.doesNotMatch((await ctl(["snapshot"], { isNamed: true })).out, restore);
  });

  it("fails for an unknown subcommand", async () => {
    const { status, err } = await ctl(["member", "lisst"], { isNamed: true });
    assert.equal(status, 1);
    assert.match(
      err,
      /^Error: unknown command "lisst" for "etcdctl member"\n\nDid you mean this\?\n\tlist\n/,
    );
  });
});

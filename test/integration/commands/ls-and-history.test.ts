/** Tests `ctl ls --size`, and how `history`, `ls` and `diff` print stored text. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { ctl } from "../../../src/cmd/etcdctl/testing/run-ctl.ts";
import { KV, Maintenance } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { deployment } from "../../../src/console/kubernetes/testing/objects.ts";
import { bytes, SecuredServer } from "../auth/secured-server.ts";

describe("etclite's commands for looking at keys", () => {
  let server: SecuredServer;
  const run = (...args: string[]) => ctl([...args, "--endpoints", server.url]);
  const put = (key: string, value: Uint8Array) => server.call(KV.method.put, { key: bytes(key), value });

  before(async () => {
    server = await SecuredServer.start();
  });
  after(() => server?.stop());

  it("history describes a binary value instead of printing it", async () => {
    await put("object", Buffer.from(deployment.stored, "base64"));
    await put("object", bytes("\x1b[2J"));
    await put("object", bytes("grüße"));
    const { out } = await run("history", "object");
    assert.match(out, /version 1 {2}Deployment web\n.*version 2 {2}4 bytes\n.*version 3 {2}grüße\n$/);
  });

  it("escapes keys and values for a terminal, but not for a script or in get", async () => {
    const [key, value] = ["text/\x1b[35m\nkey", "a\r\nb\u009b2J\\ü"];
    const [shownKey, shownValue] = ["text/\\x1b[35m\\x0akey", "a\\x0d\\x0ab\\xc2\\x9b2J\\\\ü"];
    await put(key, bytes(value));
    const shown = async (...args: string[]) =>
      (await ctl([...args, "--endpoints", server.url], { hasScreen: true })).out;

    assert.equal(await shown("ls", "text/"), `${shownKey}\n`);
    assert.equal(await shown("diff", "1", "--prefix", "text/"), `+ ${shownKey} = ${shownValue}\n`);
    assert.equal((await shown("history", key)).split("version 1  ")[1], `${shownValue}\n`);

    assert.equal(await shown("get", key), `${key}\n${value}\n`);
    assert.equal((await run("ls", "text/")).out, `${key}\n`);
    assert.equal((await run("diff", "1", "--prefix", "text/")).out, `+ ${key} = ${value}\n`);
    assert.equal((await run("history", key)).out.split("version 1  ")[1], `${value}\n`);
  });

  it("ls --size lists the largest entries first, with deleted ones, under a NOSPACE alarm", async () => {
    for (let version = 0; version < 3; version++) await put("app:hot", new Uint8Array(3_993));
    await put("app:gone:1", new Uint8Array(4_990));
    await put("app:\x1b", new Uint8Array(15));
    await run("del", "app:gone:1");
    const memberID = server.server.cluster.localId;
    await server.call(Maintenance.method.alarm, { action: 1, alarm: 1, memberID });
    assert.match((await run("put", "a", "b")).err, /database space exceeded/);

    assert.deepEqual((await run("ls", "--size", "--separator", ":", "app:")).out.split("\n"), [
      "KEYS  CURRENT  WITH HISTORY  VERSIONS  NAME",
      "   1   4.0 kB         12 kB         3  app:hot",
      "   0      0 B        5.0 kB         1  app:gone:",
      "   1     20 B          20 B         1  app:\\x1b",
      "   2   4.0 kB         17 kB         5  (total)",
      "",
    ]);
    const json = JSON.parse((await run("ls", "--size", "--separator", ":", "app:", "-w", "json")).out);
    const hot = { key: btoa("app:hot"), keys: 1, bytes: 4_000, history_bytes: 12_000, versions: 3 };
    assert.deepEqual([json.entries.length, json.entries[0], json.total.versions], [3, hot, 5]);

    assert.match((await run("ls", "--size", "--separator", "123456789")).err, /9 bytes, expected 1 to 8/);
    assert.match((await run("ls", "--size", "--recursive")).err, /cannot be set at the same time/);
  });
});

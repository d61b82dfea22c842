/** Tests what happens to the edited text on success and on failure. */
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, before, describe, it } from "node:test";
import { errors } from "../../../codec/errors/table.ts";
import { decode, encode } from "../../../codec/messages.ts";
import type { GrpcHandler } from "../../../transport/grpc.ts";
import { TestServer } from "../../../transport/testing/test-server.ts";
import { type CtlResult, ctl } from "../testing/run-ctl.ts";

const kv = { key: Buffer.from("k"), value: Buffer.from("old"), mod_revision: 7n };

describe("edit", { skip: process.platform === "win32" && "needs /bin/sh" }, () => {
  let dir = "";
  const { TMPDIR } = process.env;
  before(() => {
    dir = mkdtempSync(join(tmpdir(), "etclite-edits-"));
    process.env["TMPDIR"] = dir;
  });
  after(() => {
    if (TMPDIR === undefined) delete process.env["TMPDIR"];
    else process.env["TMPDIR"] = TMPDIR;
    rmSync(dir, { recursive: true, force: true });
  });

  /** Edits a key whose value is "old", using a shell command as the editor. */
  async function edited(
    editor: string,
    onTxn: (GrpcHandler & { kind: "single" })["onRequest"],
    timeout = "1m",
  ): Promise<CtlResult> {
    const routes = new Map<string, GrpcHandler>([
      [
        "/etcdserverpb.KV/Range",
        { kind: "single", onRequest: (call) => call.respond(encode("RangeResponse", { kvs: [kv] })) },
      ],
      ["/etcdserverpb.KV/Txn", { kind: "single", onRequest: onTxn }],
    ]);
    const server = await TestServer.start({ routes });
    try {
      const words = ["edit", "k", "--endpoints", `127.0.0.1:${server.port}`, `--command-timeout=${timeout}`];
      return await ctl(words, { env: { EDITOR: editor } });
    } finally {
      await server.stop();
    }
  }
  const type = "echo new >";

  it("leaves no temporary file after a successful write or an unchanged value", async () => {
    let written = "";
    const ran = await edited(type, (call, message) => {
      const { success } = decode("TxnRequest", message);
      written = Buffer.from(success[0]!.request_put!.value).toString();
      call.respond(encode("TxnResponse", { succeeded: true, header: { revision: 9n } }));
    });
    assert.deepEqual([ran, written], [{ status: 0, out: "revision 9\n", err: "" }, "new"]);
    const unexpected = () => assert.fail("unexpected write");
    assert.deepEqual(await edited("true", unexpected), { status: 0, out: "nothing changed\n", err: "" });
    const failed = await edited("false", unexpected);
    assert.deepEqual(
      [failed.status, failed.err],
      [1, "Error: false exited with status 1; nothing was written\n"],
    );
    assert.deepEqual(readdirSync(dir), []);
  });

  it("keeps unsaved edits in a private file and prints its path", async () => {
    const cases: [string, Parameters<typeof edited>[1], RegExp, timeout?: string][] = [
      [
        type,
        (call) => call.respond(encode("TxnResponse", { succeeded: false })),
        /^Error: k was modified concurrently; nothing was written$/m,
      ],
      [type, (call) => call.fail(errors.permissionDenied()), /^Error: etcdserver: permission denied$/m],
      [type, () => {}, /^Error: context deadline exceeded$/m, "2s"],
      ["f() { echo new >$1; false; }; f", () => {}, /exited with status 1; nothing was written$/m],
    ];
    for (const [editor, onTxn, expected, timeout] of cases) {
      const { status, err } = await edited(editor, onTxn, timeout);
      assert.equal(status, 1);
      assert.match(err, expected);
      const path = /^your edits are saved in (.*)$/m.exec(err)![1]!;
      assert.equal(readFileSync(path, "utf8"), "new\n");
      assert.deepEqual([statSync(dirname(path)).mode & 0o777, statSync(path).mode & 0o777], [0o700, 0o600]);
    }
  });
});

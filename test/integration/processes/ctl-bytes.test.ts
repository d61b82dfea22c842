/** Tests keys and values that are not valid UTF-8, on the command line and on stdin. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { withoutWaitHints } from "../../../src/cmd/etcdctl/testing/run-ctl.ts";
import { decode } from "../../../src/codec/messages.ts";
import type { GrpcHandler } from "../../../src/transport/grpc.ts";
import { TestServer } from "../../../src/transport/testing/test-server.ts";
import { exec } from "../../framework/exec.ts";
import { sourceCommand } from "../../framework/source-server.ts";

const slow = { timeout: 120_000 };

describe("invalid UTF-8 bytes", () => {
  /** Runs `script` with the ctl command in "$@" and returns the keys and values that the server received. */
  async function putBy(script: string): Promise<{ status: number; stderr: string; put: string[] }> {
    const put: string[] = [];
    const keep = (request: { key: Uint8Array; value: Uint8Array } | undefined) => {
      for (const bytes of [request!.key, request!.value]) put.push(Buffer.from(bytes).toString("latin1"));
    };
    const route = (take: (message: Uint8Array) => void): GrpcHandler => ({
      kind: "single",
      onRequest(call, message) {
        take(message);
        call.respond(new Uint8Array(0));
      },
    });
    const server = await TestServer.start({
      routes: new Map([
        ["/etcdserverpb.KV/Put", route((message) => keep(decode("PutRequest", message)))],
        [
          "/etcdserverpb.KV/Txn",
          route((message) => {
            for (const { request_put } of decode("TxnRequest", message).success) keep(request_put);
          }),
        ],
      ]),
    });
    try {
      const { binary, leadingArgs = [] } = sourceCommand();
      const env = { ...process.env, ETCDCTL_ENDPOINTS: `127.0.0.1:${server.port}` };
      const { status, stderr } = await exec("sh", ["-c", script, "sh", binary, ...leadingArgs, "ctl"], {
        env,
      });
      return { status, stderr: withoutWaitHints(stderr), put };
    } finally {
      await server.stop();
    }
  }

  it(
    "are stored verbatim from arguments, or rejected where the OS does not expose the raw bytes",
    slow,
    async () => {
      const { status, stderr, put } = await putBy(
        String.raw`"$@" put "$(printf 'k\377')" "$(printf 'v\376')"`,
      );
      if (process.platform === "linux") {
        assert.deepEqual({ status, stderr, put }, { status: 0, stderr: "", put: ["k\xff", "v\xfe"] });
      } else {
        assert.deepEqual([status, put], [128, []]);
        assert.match(stderr, /^Error: an argument contains invalid UTF-8/);
      }
    },
  );

  it("are stored verbatim from txn input", slow, async () => {
    const lines = String.raw`printf '\nput k\377 "v\376"\n\n\n' | "$@" txn`;
    assert.deepEqual(await putBy(lines), { status: 0, stderr: "", put: ["k\xff", "v\xfe"] });
  });

  it("are rejected in a user name", slow, async () => {
    const { status, stderr } = await putBy(String.raw`"$@" user add "$(printf 'k\377')" --no-password`);
    assert.equal(status, 128);
    assert.match(stderr, /invalid UTF-8/);
  });
});

it("reports an output write error without a stack trace", {
  ...slow,
  skip: process.platform !== "linux" && "needs /dev/full",
}, async () => {
  const { binary, leadingArgs = [] } = sourceCommand();
  const script = '"$@" ctl help > /dev/full';
  const { status, stderr } = await exec("sh", ["-c", script, "sh", binary, ...leadingArgs]);
  assert.equal(status, 1);
  // The text after the colon comes from the runtime.
  assert.match(stderr, /^Error: cannot write output: (ENOSPC: no|No) space left on device[^\n]*\n$/);
});

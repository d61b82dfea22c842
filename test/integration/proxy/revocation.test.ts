import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ctl } from "../../../src/cmd/etcdctl/testing/run-ctl.ts";
import { decode, encode } from "../../../src/codec/messages.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { GrpcClient } from "../../framework/grpc-client.ts";
import { withProxy } from "./with-proxy.ts";

describe("watches of different users through the proxy", () => {
  it("end for the user that is deleted and continue for the other", { timeout: 120_000 }, () =>
    withProxy([], async ({ etcd, proxy }) => {
      // Password hashing can exceed the default timeouts on a busy host.
      const flags = ["--user=root:pw", "--dial-timeout=60s", "--command-timeout=60s"];
      const admin = async (...args: string[]) => {
        const { status, err } = await ctl([...args, ...flags, "--endpoints", etcd.endpoint]);
        assert.equal(status, 0, err);
      };
      for (const name of ["root", "alice"]) {
        await admin("user", "add", `${name}:pw`);
        await admin("user", "grant-role", name, "root");
      }
      await admin("auth", "enable");
      const client = new GrpcClient(`http://127.0.0.1:${proxy.port}`);
      const watchAs = async (name: string) => {
        const login = encode("AuthenticateRequest", { name, password: "pw" });
        const { token } = decode(
          "AuthenticateResponse",
          await client.unary("/etcdserverpb.Auth/Authenticate", login),
        );
        const responses: Uint8Array[] = [];
        const call = client.call("/etcdserverpb.Watch/Watch", (message) => responses.push(message), {
          token,
        });
        call.send(encode("WatchRequest", { create_request: { key: Buffer.from("k") } }));
        await eventually("the watch", () => responses.length === 1);
        return { call, responses };
      };
      try {
        const [root, alice] = [await watchAs("root"), await watchAs("alice")];
        await admin("put", "k", "before");
        await eventually("the first event", () => alice.responses.length === 2);
        await admin("user", "delete", "alice");
        await admin("put", "k", "after");
        await assert.rejects(alice.call.ended, /permission denied/);
        await eventually("the second event", () => root.responses.length === 3);
        assert.equal(alice.responses.length, 2);
      } finally {
        client.close();
      }
    }),
  );
});

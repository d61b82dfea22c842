import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { decode } from "../../../codec/messages.ts";
import { TestServer } from "../../../transport/testing/test-server.ts";
import { ctl } from "../testing/run-ctl.ts";

describe("a role's permissions", () => {
  it("use the bytewise prefix end, even if it is not valid UTF-8", async () => {
    const ranges: (readonly [Uint8Array, Uint8Array])[] = [];
    const server = await TestServer.start({
      routes: new Map([
        [
          "/etcdserverpb.Auth/RoleGrantPermission",
          {
            kind: "single",
            onRequest(call, message) {
              const { perm } = decode("AuthRoleGrantPermissionRequest", message);
              ranges.push([perm!.key, perm!.range_end]);
              call.respond(new Uint8Array(0));
            },
          },
        ],
        [
          "/etcdserverpb.Auth/RoleRevokePermission",
          {
            kind: "single",
            onRequest(call, message) {
              const { key, range_end } = decode("AuthRoleRevokePermissionRequest", message);
              ranges.push([key, range_end]);
              call.respond(new Uint8Array(0));
            },
          },
        ],
      ]),
    });
    try {
      const range = ["п", "--prefix", "--endpoints", `127.0.0.1:${server.port}`];
      assert.equal((await ctl(["role", "grant-permission", "reader", "read", ...range])).status, 0);
      assert.equal((await ctl(["role", "revoke-permission", "reader", ...range])).status, 0);
    } finally {
      await server.stop();
    }
    const expected = ["d0bf", "d0c0"];
    const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString("hex");
    assert.deepEqual(
      ranges.map((range) => range.map(hex)),
      [expected, expected],
    );
  });
});

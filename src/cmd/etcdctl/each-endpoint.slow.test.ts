/** Tests that commands which learn URLs from the member list keep to TLS. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { encode } from "../../codec/messages.ts";
import type { GrpcHandler } from "../../transport/grpc.ts";
import { TestCa } from "../../transport/testing/test-ca.ts";
import { TestServer } from "../../transport/testing/test-server.ts";
import { ctl } from "./testing/run-ctl.ts";

it("uses a member's plaintext URL only if the user gave it or chose no TLS", async () => {
  const members = [1n, 2n].map((ID) => ({ ID, name: `m${ID}`, clientURLs: [] as string[] }));
  const header = { member_id: 1n };
  let plainCalls = 0;
  const route = (name: string, response = (): Uint8Array => new Uint8Array(0)): [string, GrpcHandler] => [
    `/etcdserverpb.${name}`,
    {
      kind: "single",
      onRequest(call) {
        if (!call.peer.secure) plainCalls++;
        call.respond(response());
      },
    },
  ];
  const routes = new Map([
    route("Cluster/MemberList", () => encode("MemberListResponse", { header, members })),
    route("Maintenance/Status", () => encode("StatusResponse", { header, leader: 1n })),
    ...["KV/Range", "Maintenance/Alarm", "Maintenance/HashKV", "Maintenance/Defragment"].map((name) =>
      route(name),
    ),
  ]);
  const server = await TestServer.start({ routes });
  try {
    const { cert, key } = await (await TestCa.create()).issue({ ips: ["127.0.0.1"] });
    const { port } = await server.server.listen("https://127.0.0.1:0", { cert, key });
    const [plain, secure] = [`http://127.0.0.1:${server.port}`, `https://127.0.0.1:${port}`];
    members[0]!.clientURLs = [plain, secure];
    const withCluster = ["endpoint status", "endpoint health", "endpoint hashkv", "defrag"];
    const commands = [...withCluster.map((words) => `${words} --cluster`), "top --count=1"];
    const run = (command: string, endpoints: string) =>
      ctl([...command.split(" "), `--endpoints=${endpoints}`, "--insecure-skip-tls-verify"]);
    for (const command of commands) {
      members[1]!.clientURLs = [secure];
      assert.equal((await run(command, secure)).status, 0, command);
      members[1]!.clientURLs = [plain];
      const { status, out, err } = await run(command, secure);
      assert.match(out + err, /advertises no URL with TLS/, command);
      assert.equal(status === 0, command.startsWith("top"), command);
      assert.equal(plainCalls, 0, command);
    }
    // These come last, because an in-process command may still probe its endpoints after it has returned.
    for (const command of commands) {
      for (const endpoints of [plain, `${secure},${plain}`]) {
        const { status, out, err } = await run(command, endpoints);
        assert.equal(status, 0, command);
        assert.doesNotMatch(out + err, /no URL with TLS/, command);
      }
    }
    assert.ok(plainCalls > 0);
  } finally {
    await server.stop();
  }
});

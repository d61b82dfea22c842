import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { scratchDir } from "../../../test/framework/scratch.ts";
import { decode, encode } from "../../codec/messages.ts";
import type { GrpcHandler } from "../../transport/grpc.ts";
import { TestServer } from "../../transport/testing/test-server.ts";
import { parseArgv } from "../flags/flags.ts";
import { applyContext } from "./context-file.ts";
import { globalFlags } from "./global-flags.ts";
import type { CtlIo } from "./io.ts";
import { ctl } from "./testing/run-ctl.ts";

const path = join(scratchDir("context-servers"), "ctl.yaml");
const secrets = ["user: me:hunter2", "user: me, password: hunter2", "auth-jwt-token: hunter2"];

function run(context: string, words: string[], env = {}) {
  writeFileSync(path, `current-context: site\ncontexts:\n  site: { ${context} }\n`);
  return ctl(words, { env: { ETCDCTL_CONFIG: path, ...env } });
}

describe("a context's password or token", () => {
  it("reaches another server only with --context", async () => {
    const received: string[] = [];
    const authenticate: GrpcHandler = {
      kind: "single",
      onRequest: (call, message) => {
        received.push(decode("AuthenticateRequest", message).password);
        call.respond(encode("AuthenticateResponse", { token: "session" }));
      },
    };
    const range: GrpcHandler = {
      kind: "single",
      onRequest: (call) => {
        received.push(call.metadata.get("token") ?? "nobody");
        call.respond(encode("RangeResponse", {}));
      },
    };
    const routes = { "/etcdserverpb.Auth/Authenticate": authenticate, "/etcdserverpb.KV/Range": range };
    const server = await TestServer.start({ routes: new Map(Object.entries(routes)) });
    const endpoint = `127.0.0.1:${server.port}`;

    try {
      for (const secret of secrets) {
        const first = async (flags: string[], env = {}) => {
          received.length = 0;
          await run(`endpoints: site.invalid:2379, ${secret}`, ["get", "k", ...flags], env);
          return received[0];
        };
        assert.equal(await first(["--endpoints", endpoint]), "nobody");
        assert.equal(await first([], { ETCDCTL_ENDPOINTS: endpoint }), "nobody");
        assert.equal(await first(["--endpoints", endpoint], { ETCDCTL_CONTEXT: "site" }), "nobody");
        assert.equal(await first(["--endpoints", endpoint, "--user", "you:yours"]), "yours");
        assert.equal(await first(["--endpoints", endpoint, "--context", "site"]), "hunter2");
      }
    } finally {
      await server.stop();
    }
  });

  const own = "endpoints: [https://a:1, b:1]";
  const withCa = `${own}, cacert: own.crt`;
  const table: [context: string, flags: string, isUsed: boolean][] = [
    ["write-out: simple", "--endpoints=c:1", true],
    [own, "--endpoints=https://a:1/", true],
    [own, "--endpoints=http://b:1,https://a:1", true],
    [own, "--endpoints=a:1", false],
    [own, "--endpoints=https://a:2", false],
    [own, "--endpoints=b:1,c:1", false],
    [own, "--endpoints=unix://b:1", false],
    [own, "--endpoints=https://c:1", false],
    [own, "--endpoints=https://c:1 --cacert=other.crt", false],
    [own, "--discovery-srv=other.invalid", false],
    [withCa, "--endpoints=https://c:1,d:1", true],
    [withCa, "--endpoints=http://b:1", false],
    [withCa, "--endpoints=http://c:1", false],
    [withCa, "--endpoints=dir://store", false],
    [withCa, "--endpoints=https://c:1 --cacert=other.crt", false],
    [withCa, "--endpoints=https://c:1 --insecure-skip-tls-verify", false],
    [withCa, "--discovery-srv=other.invalid", true],
    [withCa, "--discovery-srv=other.invalid --insecure-discovery", false],
    [`${withCa}, insecure-skip-tls-verify: true`, "--endpoints=https://c:1", false],
    [`${own}, cluster-secret-file: own`, "--endpoints=https://c:1", true],
    [`${own}, cluster-secret-file: own`, "--endpoints=https://c:1 --cacert=other.crt", false],
    [`${own}, cluster-secret-file: own`, "--endpoints=https://c:1 --cluster-secret-file=other", false],
    ["discovery-srv: site.invalid", "--discovery-srv=site.invalid", true],
    ["discovery-srv: site.invalid", "--endpoints=c:1", false],
    ["config-file: unreadable.yml", "--endpoints=c:1", false],
  ];

  it("is used for its own endpoints, and for those that its own CA verifies", async () => {
    for (const [context, flags, isUsed] of table) {
      const { password, err } = await applied(`${context}, ${secrets[1]}`, flags.split(" "));
      assert.equal(password, isUsed ? "hunter2" : "", `${context} with ${flags}`);
      assert.equal(/pass --context site\n/.test(err), !isUsed);
    }
  });
});

/** Applies the context as a command does, without connecting. */
async function applied(context: string, words: string[]) {
  writeFileSync(path, `current-context: site\ncontexts:\n  site: { ${context} }\n`);
  const { values: flags } = parseArgv(words, globalFlags);

  let err = "";
  const io = { env: { ETCDCTL_CONFIG: path }, err: (text: string) => (err += text) };
  await applyContext(flags, globalFlags, io as unknown as CtlIo);
  return { password: flags.string("password"), err };
}

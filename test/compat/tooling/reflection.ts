/** grpcurl and `buf curl` list, describe and call the API without .proto files. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { createRootUser } from "../../e2e/browser/protocols.ts";
import { exec, killOnExit, mustExec } from "../../framework/exec.ts";
import { postJson } from "../../framework/http.ts";
import { repository } from "../../framework/paths.ts";
import { freePort } from "../../framework/ports.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { condaCommand, type ToolingSuite } from "./tools.ts";

const put = JSON.stringify({ key: btoa("k"), value: btoa("v") });
const campaign = JSON.stringify({ name: btoa("election"), value: btoa("me") });

export async function checkReflection({ binary, dir, report }: ToolingSuite): Promise<void> {
  const server = await ServerProcess.ready({ binary, dir: join(dir, "reflection") });
  const address = `127.0.0.1:${server.clientPort}`;
  const [command, ...prefix] = await condaCommand("grpcurl");
  const grpcurl = async (...args: string[]) =>
    (await mustExec(command, [...prefix, "-plaintext", ...args])).stdout;
  const bufCurl = async (...args: string[]) =>
    (
      await mustExec(join(repository, "node_modules", ".bin", "buf"), [
        "curl",
        "--http2-prior-knowledge",
        ...args,
      ])
    ).stdout;

  await report.check("grpcurl lists and describes every service, with comments", async () => {
    const names = (await grpcurl(address, "list")).trim().split("\n");
    assert.ok(names.includes("etcdserverpb.KV") && names.includes("grpc.reflection.v1.ServerReflection"));
    const described = await grpcurl(address, "describe");
    for (const name of names) assert.ok(described.includes(`${name} is a service`), name);
    assert.match(
      await grpcurl(address, "describe", "mvccpb.KeyValue"),
      /\/\/ The attached lease; 0 if none\.\n +int64 lease = 6;/,
    );
    await assert.rejects(grpcurl(address, "describe", "no.Such"), /not found/i);
  });
  await report.check("grpcurl calls methods whose types come from transitive imports", async () => {
    await grpcurl("-d", campaign, address, "v3electionpb.Election/Campaign");
    const { kv } = JSON.parse(
      await grpcurl(
        "-d",
        JSON.stringify({ name: btoa("election") }),
        address,
        "v3electionpb.Election/Leader",
      ),
    );
    assert.equal(atob(kv.value), "me");
    assert.match(
      await grpcurl("-d", JSON.stringify({ name: btoa("lock") }), address, "v3lockpb.Lock/Lock"),
      /"key"/,
    );
  });
  await report.check("grpcurl works through the gRPC proxy", async () => {
    const listen = `127.0.0.1:${await freePort()}`;
    const proxy = spawn(
      binary,
      ["grpc-proxy", "start", `--endpoints=${address}`, `--listen-addr=${listen}`],
      { stdio: "ignore", cwd: dir },
    );
    killOnExit(proxy);
    await eventually("the proxy listens", () =>
      fetch(`http://${listen}/health`).then(
        () => true,
        () => false,
      ),
    );
    assert.match(await grpcurl("-d", put, listen, "etcdserverpb.KV/Put"), /"revision"/);
    proxy.kill();
  });
  for (const protocol of ["grpc", "grpcweb", "connect"]) {
    for (const version of ["grpc-v1", "grpc-v1alpha"]) {
      await report.check(`buf curl lists and calls over ${protocol} with ${version}`, async () => {
        const flags = [`--protocol=${protocol}`, `--reflect-protocol=${version}`];
        assert.match(await bufCurl(...flags, "--list-methods", server.url), /^v3lockpb\.Lock\/Unlock$/m);
        const request = JSON.stringify({ name: btoa("election") });
        const { kv } = JSON.parse(
          await bufCurl(...flags, "-d", request, `${server.url}/v3electionpb.Election/Leader`),
        );
        assert.equal(atob(kv.value), "me");
      });
    }
  }
  await report.check("with authentication, reflection is open and calls need a token", async () => {
    await createRootUser(server.clientPort);
    await postJson(server.clientPort, "/v3/auth/enable", {});
    const anonymous = await exec(command, [
      ...prefix,
      "-plaintext",
      "-d",
      put,
      address,
      "etcdserverpb.KV/Put",
    ]);
    assert.match(anonymous.stderr, /user name is empty/);
    const user = JSON.stringify({ name: "root", password: "secret" });
    const { token } = JSON.parse(await grpcurl("-d", user, address, "etcdserverpb.Auth/Authenticate"));
    assert.match(
      await grpcurl("-H", `token: ${token}`, "-d", put, address, "etcdserverpb.KV/Put"),
      /"revision"/,
    );
    assert.match(
      await bufCurl("-H", `token: ${token}`, "-d", put, `${server.url}/etcdserverpb.KV/Put`),
      /"revision"/,
    );
  });
  await server.stop();
}

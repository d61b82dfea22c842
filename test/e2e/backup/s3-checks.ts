/**
 * S3 checks of the `backup` suite: the contract against real servers, and the AWS settings in the compiled
 * binary.
 */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { closeSync, mkdirSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { openTarget } from "../../../src/backup/open-target.ts";
import { s3Variables, TestProxy, webIdentityResponse } from "../../../src/backup/testing/aws-environment.ts";
import { SmallS3 } from "../../../src/backup/testing/small-s3.ts";
import { listAll } from "../../../src/backup/testing/target-suite.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { TestCa } from "../../../src/transport/testing/test-ca.ts";
import { killOnExit, mustExec } from "../../framework/exec.ts";
import { postJson } from "../../framework/http.ts";
import { repository } from "../../framework/paths.ts";
import { freePort } from "../../framework/ports.ts";
import type { Report } from "../../framework/report.ts";
import { cleanEnvironment, ServerProcess } from "../../framework/server-process.ts";
import { pythonEnvironment } from "../../framework/tools.ts";
import { createBucket } from "./faulty-targets.ts";
import { listBackups } from "./restores.ts";

/**
 * LocalStack validates requests more strictly than SeaweedFS. It keeps no data across restarts, so it is
 * never killed.
 */
export async function checkLocalStack(report: Report, binary: string, dir: string): Promise<void> {
  const python = await pythonEnvironment("localstack", join(repository, "test", "tools", "localstack"));
  const port = await freePort();
  mkdirSync(dir, { recursive: true });
  const log = openSync(join(dir, "log"), "a");
  const env = {
    PATH: process.env["PATH"],
    HOME: dir,
    FILESYSTEM_ROOT: dir,
    GATEWAY_LISTEN: `127.0.0.1:${port}`,
    SERVICES: "s3",
    DNS_ADDRESS: "0",
    DISABLE_EVENTS: "1",
    SKIP_SSL_CERT_DOWNLOAD: "1",
  };
  const server = spawn(python, ["-m", "localstack.runtime.main"], {
    cwd: dir,
    env,
    stdio: ["ignore", log, log],
  });
  closeSync(log);
  killOnExit(server);
  const isReady = async () => /^Ready\./m.test(readFileSync(join(dir, "log"), "utf8"));
  await eventually("LocalStack is ready", isReady, { timeoutMs: 180_000, intervalMs: 200 });
  await checkServer(report, "LocalStack", binary, dir, await createBucket(port));
  server.kill("SIGKILL");
}

/** `url` is a prefix in an existing bucket of the server in this process's environment. */
export async function checkServer(
  report: Report,
  name: string,
  binary: string,
  dir: string,
  url: string,
): Promise<void> {
  const timeoutMs = 300_000;
  const contract = async (): Promise<void> => {
    const args = ["test", "--timeout=120000", "./test/e2e/backup/s3-contract.ts"];
    const env = { ...process.env, BACKUP_PLACE: url, BACKUP_SERVER: name };
    await mustExec(process.execPath, args, { cwd: repository, env, timeoutMs });
  };
  await report.check(`${name} passes the target contract`, contract, timeoutMs);
  const roundTrip = () => backUpAndRestore(binary, dir, `${url}-large`);
  await report.check(`a multipart snapshot is restored from ${name}`, roundTrip, timeoutMs);
}

async function put(server: ServerProcess, key: string, value: string): Promise<number> {
  const request = { key: btoa(key), value };
  const { header } = await postJson<{ header: { revision: string } }>(
    server.clientPort,
    "/v3/kv/put",
    request,
  );
  return Number(header.revision);
}

async function backUpAndRestore(binary: string, dir: string, url: string): Promise<void> {
  const values = Array.from({ length: 20 }, () => randomBytes(1_000_000).toString("base64"));
  const source = {
    binary,
    dir: join(dir, "source"),
    clientPort: await freePort(),
    peerPort: await freePort(),
  };
  let server = await ServerProcess.ready(source);
  let revision = 0;
  for (const [index, value] of values.entries()) revision = await put(server, `key-${index}`, value);
  await server.stop();

  server = await ServerProcess.ready({ ...source, flags: [`--backup-to=${url}`] });
  const isBackedUp = async () =>
    (await listBackups(binary, url)).chains.some(({ to }) => to.revision >= revision);
  await eventually("the snapshot is in the bucket", isBackedUp, { timeoutMs: 120_000, intervalMs: 500 });
  await server.stop();
  const snapshot = (await listAll(await openTarget(url))).find(({ name }) => name.endsWith(".db"))!;
  assert.ok(snapshot.bytes > 16 * 1024 * 1024, "the snapshot has at least three parts");
  await mustExec(binary, ["utl", "drill", "--from", url, "--all"]);

  const restored = join(dir, "restored");
  const peer = `http://127.0.0.1:${source.peerPort}`;
  const member = ["--name=suite", `--initial-cluster=suite=${peer}`, `--initial-advertise-peer-urls=${peer}`];
  await mustExec(binary, ["utl", "restore", "--from", url, "--data-dir", join(restored, "data"), ...member]);
  server = await ServerProcess.ready({ ...source, dir: restored });
  for (const [index, value] of values.entries()) {
    const request = { key: btoa(`key-${index}`) };
    const { kvs } = await postJson<{ kvs: { value: string }[] }>(server.clientPort, "/v3/kv/range", request);
    assert.ok(kvs[0]!.value === value, `key-${index} has another value`);
  }
  await server.stop();
  console.log(`     the snapshot has ${snapshot.bytes} bytes`);
}

/**
 * The binary bundles the SDK, which loads each credential source on demand, so the unit tests do not cover
 * it.
 */
export async function checkClientSettings(report: Report, binary: string, dir: string): Promise<void> {
  mkdirSync(dir, { recursive: true });
  const write = (name: string, text: string): string => {
    writeFileSync(join(dir, name), text);
    return join(dir, name);
  };
  const ca = await TestCa.create();
  const caFile = write("ca.pem", ca.cert);
  const s3 = new SmallS3(await ca.issue({ commonName: "s3", dns: ["s3.test", "backups.s3.test"] }));
  const proxy = new TestProxy();
  await Promise.all([s3.start(), proxy.start()]);
  s3.fault = ({ body }) => {
    const token = /WebIdentityToken=(\w+)/.exec(body.toString())?.[1];
    return token === undefined ? undefined : webIdentityResponse(token);
  };
  const rotateTo = (id: string): void => {
    write("keys", `[default]\naws_access_key_id = ${id}\naws_secret_access_key = HIDDEN\n`);
    write("output", JSON.stringify({ Version: 1, AccessKeyId: id, SecretAccessKey: "HIDDEN" }));
    write("jwt", id);
    s3.accessKeyId = id;
  };
  const cases: Record<string, readonly [NodeJS.ProcessEnv, string]> = {
    "a credentials file and ca_bundle": [
      { AWS_SHARED_CREDENTIALS_FILE: join(dir, "keys") },
      `ca_bundle = ${caFile}`,
    ],
    "credential_process and the system CA store": [
      { SSL_CERT_FILE: caFile },
      `credential_process = cat "${join(dir, "output")}"`,
    ],
    "a web identity and AWS_CA_BUNDLE": [
      {
        AWS_CA_BUNDLE: caFile,
        AWS_ROLE_ARN: "arn:aws:iam::1:role/r",
        AWS_WEB_IDENTITY_TOKEN_FILE: join(dir, "jwt"),
      },
      "",
    ],
  };
  for (const [index, [name, [variables, config]]] of Object.entries(cases).entries()) {
    await report.check(`backups pass a proxy and survive a rotation with ${name}`, async () => {
      const env = {
        ...Object.fromEntries(Object.entries(cleanEnvironment()).filter(([key]) => !s3Variables.test(key))),
        HOME: dir,
        AWS_CONFIG_FILE: write("config", `[default]\n${config}\ns3 =\n  addressing_style = virtual\n`),
        AWS_ENDPOINT_URL: `https://s3.test:${s3.port}`,
        AWS_EC2_METADATA_DISABLED: "true",
        HTTPS_PROXY: `http://${proxy.authority}`,
        ...variables,
      };
      const url = `s3://${s3.bucket}/${index}`;
      const flags = [`--backup-to=${url}`, "--backup-delay=1s", "--log-level=debug"];
      rotateTo("HIDDEN1");
      const server = await ServerProcess.ready({
        binary,
        dir: join(dir, `${index}`),
        flags,
        env,
      });
      for (const id of ["HIDDEN1", "HIDDEN2"]) {
        rotateTo(id);
        const revision = await put(server, "key", "");
        const isBackedUp = async () => {
          const { stdout } = await mustExec(binary, ["utl", "backups", "--from", url, "-w", "json"], {
            env,
          });
          return JSON.parse(stdout).chains.at(-1)?.to.revision >= revision;
        };
        await eventually(`revision ${revision} is in the bucket`, isBackedUp, { intervalMs: 500 });
      }
      await server.stop();
      assert.ok(proxy.requests.splice(0).includes(`CONNECT backups.s3.test:${s3.port}`));
      assert.doesNotMatch(server.log(), /HIDDEN|pr(@|%40)xy/);
    });
  }
  await Promise.all([s3.close(), proxy.close()]);
}

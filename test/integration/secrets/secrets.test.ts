/** Plants a marker in every secret and searches everything that the server outputs for it. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { ctl } from "../../../src/cmd/etcdctl/testing/run-ctl.ts";
import { entries } from "../../../src/config/config.ts";
import { loadConfig } from "../../../src/config/load.ts";
import { variableOf } from "../../../src/config/option.ts";
import { redactArgs } from "../../../src/config/redact.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { watchFiles } from "../../../src/runtime/files/watch-files.ts";
import { loadJwtKeys } from "../../../src/server/auth/jwt-keys.ts";
import { cleanEnvironment } from "../../framework/server-process.ts";
import { sourceCommand, startFromSource } from "../../framework/source-server.ts";
import { Collector } from "../tracing/collector.ts";

const marker = "PLANTED";
const secret = (name: string): string => `${marker}-${name}-0123456789`;

/** A valid value for each secret option. */
const secrets: Readonly<Record<string, string>> = {
  "auth-token": secret("preshared"),
  "discovery-user": secret("discovery-user"),
  "discovery-password": secret("discovery-password"),
};

/** Options that are named like credentials but are not secret. */
const notSecret: Readonly<Record<string, string>> = {
  "initial-cluster-token": "names a cluster; etcd logs it",
  "discovery-token": "names a cluster; etcd logs it",
  "discovery-key": "a path",
  "witness-key": "a path",
  "witness-user": "a name; the password is in a file",
};

const directory = mkdtempSync(join(tmpdir(), "etclite-secrets-"));
after(() => rmSync(directory, { recursive: true, force: true }));

function assertClean(outputs: ReadonlyMap<string, string>, secrets: readonly string[]): void {
  for (const [name, text] of outputs) {
    for (const value of secrets) {
      const at = text.indexOf(value);
      assert.equal(at, -1, `${name} contains a secret: ${text.slice(Math.max(0, at - 100), at + 100)}`);
    }
  }
}

describe("secret options", () => {
  const secretOptions = entries.map(([, option]) => option).filter((option) => option.secret);

  it("all have a planted value", () => {
    assert.deepEqual(secretOptions.map(({ flag }) => flag).sort(), Object.keys(secrets).sort());
  });

  it("include every text option that is named like a credential", () => {
    const undecided = entries
      .filter(([, { kind, secret, flag }]) => kind.type === "text" && !secret && !(flag in notSecret))
      .map(([, { flag }]) => flag)
      .filter((flag) => /token|pass|secret|credential|user|key/.test(flag) && !flag.endsWith("-file"));
    assert.deepEqual(undecided, []);
  });

  for (const { flag, yaml } of secretOptions) {
    it(`--${flag} appears in no configuration error or notice`, async () => {
      const value = secrets[flag]!;
      const variable = variableOf(flag);
      const nested = (text: string) =>
        `${yaml!
          .split(".")
          .map((key, depth) => `${"  ".repeat(depth)}${key}:`)
          .join("\n")} ${text}\n`;
      const digits = "8765432187654321";
      const cases: { args?: string[]; env?: Record<string, string>; file?: string }[] = [
        { args: [`--${flag}=${value}`, "--unknown"] },
        { args: [`-${flag}`, value, "stray"] },
        { args: ["stray", `--${flag}`, value] },
        { args: ["--", `--${flag}=${value}`] },
        { args: [`--${flag}=`, value] },
        { args: [`---${flag}=${value}`] },
        { args: ["--snapshot-count", `--${flag}=${value}`] },
        { args: [`--backup-to=s3://id:${value}@bucket`, "stray"] },
        { args: [`--${flag}=${value}`], env: { [variable]: value } },
        { env: { [variable]: value, [`${variable}X`]: value, ETCD_SNAPSHOT_COUNT: "x" } },
        {
          env: { [variable]: value, [variable.slice(0, -1)]: value, ETCD_INITIAL_CLUSTER_STATE: "existing" },
        },
        ...[digits, `*${value}`, `|${value}`, `"${value}`, `[${value}]`, `\n      *${value}`].map((text) => ({
          file: nested(text),
        })),
        { file: value },
      ];
      for (const { args = [], env = {}, file } of cases) {
        const all = file === undefined ? args : ["--config-file=c.yml"];
        const loaded = await loadConfig({ args: all, env, readFile: () => file ?? "" });
        const output = JSON.stringify([redactArgs(all), loaded.kind === "config" ? loaded.notices : loaded]);
        assertClean(new Map([[JSON.stringify({ args, env, file }), output]]), [marker, digits]);
      }
    });
  }
});

it("a cluster secret in the wrong place is in no output of the binary", { timeout: 120_000 }, () => {
  const misplaced = `etclite-secret-1:${marker}`;
  const { binary, leadingArgs = [] } = sourceCommand();
  const commandLines = [
    [`--initial-cluster-token=${misplaced}`, `--heartbeat-interval=${misplaced}`],
    [`--initial-cluster-token=${misplaced}`, `--listen-client-urls=${misplaced}`],
    ["join", misplaced],
    ["utl", "backups", `--from=${misplaced}`],
    ["ctl", `--cacert=${misplaced}`, "get", "key"],
  ];

  for (const args of commandLines) {
    const options = { cwd: directory, env: cleanEnvironment(), encoding: "utf8" } as const;
    const { stdout, stderr } = spawnSync(binary, [...leadingArgs, ...args], options);
    assert.notEqual(stdout + stderr, "");
    assertClean(new Map([[args.join(" "), stdout + stderr]]), [marker]);
  }
});

it("ctl --debug prints no credential", async () => {
  const flags = ["user", "password", "auth-jwt-token"].map((flag) => `--${flag}=${secret(flag)}`);
  const { out, err } = await ctl([
    "--debug",
    ...flags,
    "--endpoints=127.0.0.1:1",
    "--dial-timeout=1ms",
    "--command-timeout=1ms",
    "get",
    "key",
  ]);
  assert.match(err, /ETCDCTL_AUTH_JWT_TOKEN=/);
  assertClean(new Map([["ctl", out + err]]), [marker]);
});

it("a signing key given in place of its path is not in the error", async () => {
  const settings = { method: "HS256", publicPath: undefined, privatePath: secret("signing-key") };
  await assert.rejects(loadJwtKeys(settings, { read: readFile, watch: watchFiles }), {
    message: "cannot read the priv-key file: no such file or directory",
  });
});

/** Returns the path and contents of every regular file under `root`. */
function filesIn(root: string): [string, string][] {
  return readdirSync(root, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .map((path) => [path, readFileSync(path, "latin1")]);
}

function hasSnapshot(target: string): boolean {
  try {
    return filesIn(target).some(
      ([path, text]) => !path.includes(".unfinished") && text.includes("authUsers"),
    );
  } catch {
    // The target does not exist yet, or a file was renamed while it was read.
    return false;
  }
}

/**
 * Uses each secret in requests that succeed, are denied and are malformed. Returns the responses and the
 * issued token.
 */
async function exercise(url: string, outputs: Map<string, string>): Promise<string> {
  const post = async (path: string, body: unknown, token?: string) => {
    const headers = { "content-type": "application/json", ...(token && { authorization: token }) };
    const text = await (
      await fetch(url + path, { method: "POST", body: JSON.stringify(body), headers })
    ).text();
    if (!text.includes('"token":')) outputs.set(`${path} #${outputs.size}`, text);
    return text;
  };
  const root = { name: "root", password: secret("root") };
  const { token } = JSON.parse(await post("/v3/auth/authenticate", root)) as { token: string };
  assert.ok(token);
  await post("/v3/auth/user/add", { name: "alice", password: secret("alice") }, token);
  await post("/v3/auth/user/add", { name: "alice", password: secret("duplicate") }, token);
  await post("/etcdserverpb.Auth/UserChangePassword", { name: "alice", password: secret("changed") }, token);
  await post("/v3/auth/user/add", { name: "eve", password: secret("denied") });
  await post("/v3/auth/authenticate", { name: "alice", password: secret("wrong") });
  await post("/v3/kv/range", { key: "YQ==" }, secret("forged"));
  await post("/v3/kv/range", { key: "YQ==" }, `Bearer ${secrets["auth-token"]}`);
  const put = await ctl([
    "put",
    "last-key",
    "v",
    `--user=root:${root.password}`,
    "--dial-timeout=1m",
    "--command-timeout=1m",
    "--debug",
    "--endpoints",
    url,
  ]);
  assert.equal(put.status, 0, put.err);
  outputs.set("ctl --debug", put.out + put.err);
  return token;
}

/** Adds the diagnostic pages and profiles to `outputs`. */
async function fetchPages(
  url: string,
  moreProfiles: readonly string[],
  outputs: Map<string, string>,
): Promise<void> {
  const profiles = ["", "cmdline", "profile?seconds=0.05", ...moreProfiles];
  const pages = ["debug/vars", "metrics", "health", "readyz?verbose", "livez?verbose", "version", "console"];
  for (const path of [...pages, ...profiles.map((name) => `debug/pprof/${name}`)]) {
    const response = await fetch(`${url}/${path}`);
    assert.equal(response.status, 200, path);
    outputs.set(path, await response.text());
  }
}

describe("a running server", () => {
  const keyFile = join(directory, "key");
  const providers = {
    "a pre-shared token": secrets["auth-token"]!,
    JWT: `jwt,sign-method=HS256,priv-key=${keyFile}`,
  };
  for (const [provider, authToken] of Object.entries(providers)) {
    it(`with ${provider} reveals no secret in any output`, { timeout: 120_000 }, async () => {
      const dir = join(directory, provider);
      const passwordFile = join(directory, "password");
      mkdirSync(join(dir, "audit"), { recursive: true });
      writeFileSync(keyFile, secret("signing-key").repeat(2));
      writeFileSync(passwordFile, secret("root"));
      const collector = await Collector.start();
      const server = await startFromSource({
        dir,
        env: {
          ...cleanEnvironment(),
          GODEBUG: "http2debug=2",
          AWS_SECRET_ACCESS_KEY: secret("aws"),
          // Shortens the default export delay of five seconds.
          OTEL_BSP_SCHEDULE_DELAY: "50",
        },
        flags: [
          ...Object.entries({ ...secrets, "auth-token": authToken }).flatMap(([flag, value]) =>
            provider === "JWT" ? [`--${flag}=${value}`] : [`--${flag}`, value],
          ),
          ...["--enable-authorization", `--root-password-file=${passwordFile}`, "--bcrypt-cost=4"],
          ...["--log-level=debug", "--warning-unary-request-duration=1ns", "--warning-apply-duration=1ns"],
          ...["--enable-pprof", "--metrics=extensive", `--audit-log=${join(dir, "audit", "audit.log")}`],
          ...["--enable-distributed-tracing", "--distributed-tracing-sampling-rate=1000000"],
          `--distributed-tracing-address=127.0.0.1:${collector.port}`,
          "--backup-delay=1s",
          `--backup-to=${join(dir, "backup")}`,
        ],
      });
      const outputs = new Map<string, string>();
      let token: string;
      try {
        // Wait for the first snapshot, so that later writes are archived as WAL entries instead of being
        // included in it.
        await eventually("the first snapshot", () => hasSnapshot(join(dir, "backup")));
        token = await exercise(server.url, outputs);
        await fetchPages(server.url, provider === "JWT" ? [] : ["heap"], outputs);

        // The flush at shutdown has a time limit of one second, which a loaded host can exceed.
        await eventually("the spans", () =>
          collector.spans.some(({ name }) => name.includes("Authenticate")),
        );
      } finally {
        await server.stop();
        await collector.stop();
      }
      const backups = filesIn(join(dir, "backup"));
      for (const [path, text] of [...backups, ...filesIn(join(dir, "audit"))]) outputs.set(path, text);
      const traces = JSON.stringify(collector.spans, (_, value) =>
        typeof value === "bigint" ? `${value}` : value,
      );
      outputs.set("server log", server.log()).set("traces", traces);

      assert.ok(
        backups.some(([, text]) => text.startsWith("etclbak") && text.includes("alice")),
        "no archived entries",
      );
      assert.match(outputs.get("traces")!, /Authenticate/);
      const heap = outputs.get("debug/pprof/heap");
      if (heap !== undefined)
        assert.ok(JSON.parse(heap).strings.includes("Map"), "class names were redacted");
      // The secret part of a simple token precedes the dot; that of a JWT is its signature.
      assertClean(outputs, [marker, token.split(".").at(provider === "JWT" ? -1 : 0)!]);
    });
  }
});

/** Tests `--seed` and `--config-file` of `etclite run`, and the versions that its members report. */
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the files contain references to variables.
import assert from "node:assert/strict";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { etcliteVersion } from "../../../src/member/version.ts";
import { type ExecResult, exec } from "../../framework/exec.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { cleanEnvironment } from "../../framework/server-process.ts";
import { sourceCommand } from "../../framework/source-server.ts";

const { binary, leadingArgs = [] } = sourceCommand();
const dir = scratchDir("provisioning");
const write = (name: string, text: string): void => writeFileSync(join(dir, name), text);

/** The script has the function `ctl`. */
function run(flags: string, script: string, variables: object = {}, input = ""): Promise<ExecResult> {
  const ctl = `ctl() { ${[binary, ...leadingArgs].join(" ")} ctl --command-timeout=1m --dial-timeout=1m "$@"; }`;
  const args = [...leadingArgs, "run", ...flags.split(" "), "sh", "-c", `${ctl}; ${script}`];
  return exec(binary, args, {
    cwd: dir,
    env: { ...cleanEnvironment(), ...variables },
    input,
    timeoutMs: 200_000,
  });
}

describe("etclite run", { timeout: 600_000 }, () => {
  write("site.yml", 'keys: {/a: 1}\nroles: {r: ["read:/"]}\nusers: {app: {password: "${P}", roles: [r]}}\n');

  it("merges seeds, writes their keys once, and sets their users at every run", async () => {
    const flags = "--seed site.yml --seed - --data-dir kept";
    const script =
      "echo $ETCDCTL_USER; ctl get --prefix / --print-value-only; ctl put /a 2 2>&1 | grep -c denied";
    const first = await run(flags, script, { P: "one" }, "keys: {/b: 007}");
    assert.equal(first.stdout, "app:one\n1\n007\n1\n", first.stderr);
    assert.doesNotMatch(first.stderr, /not written/);

    const second = await run(flags, script, { P: "two" }, "keys: {/b: changed}");
    assert.equal(second.stdout, "app:two\n1\n007\n1\n", second.stderr);
    assert.match(second.stderr, /the keys of the seed were not written.*etclite ctl import site\.yml -\n/);
  });

  it("deletes the users and roles that a later seed says are absent", async () => {
    write("absent.yml", "roles: {r: {absent: true}}\nusers: {app: {absent: true}}\n");
    await run("--seed site.yml --data-dir left", "true", { P: "p" });

    const { stdout, stderr } = await run(
      "--seed absent.yml --data-dir left --user root:p",
      "ctl user list; ctl role list",
    );
    assert.doesNotMatch(stdout, /^(app|r)$/m);
    assert.match(stdout, /^root$/m, stderr);
    assert.match(
      (await run("--seed absent.yml --user app:p", "true")).stderr,
      /app is defined, but it is absent/,
    );
  });

  it("takes a seed's password from --user, and keeps its roles", async () => {
    const script = "echo $ETCDCTL_USER; ctl put /a 2 2>&1 | grep -c denied";
    const { stdout, stderr } = await run("--seed site.yml --user app:flag", script, { P: "file" });
    assert.equal(stdout, "app:flag\n1\n", stderr);
  });

  it("writes no key of a seed whose users are invalid", async () => {
    write("wrong.yml", "keys: {/a: 1}\nusers: {app: {password: p, roles: [typo]}}\n");
    const failed = await run("--seed wrong.yml --data-dir fixed", "true");
    assert.match(failed.stderr, /wrong\.yml:2:14: the user app has the role typo/);
    assert.equal(failed.status, 125);
    assert.equal((await run("--data-dir fixed", "ctl get /a")).stdout, "");
  });

  it("takes only limits, timings and features from a configuration file", async () => {
    const lines = [
      "name: production",
      "data-dir: production-data",
      "backup-to: production-backup",
      "root-password-file: ${UNSET}",
      "witness: ${MALFORMED",
      "client-transport-security: {cert-file: absent, client-cert-auth: true}",
      "max-txn-ops: ${OPS}",
      "max-request-bytes: 100",
      "auto-compaction-retention: 1h",
      "feature-gates: LeaseCheckpoint=true",
    ];
    write("server.yml", lines.join("\n"));
    const script = 'echo "keys: {a: 1, b: 1, c: 1, d: 1, e: 1}" | ctl import - | tail -1';
    const { stdout, stderr } = await run("--config-file server.yml --max-request-bytes 9000", script, {
      OPS: "2",
    });

    assert.match(stdout, /in 3 batches/, stderr);
    assert.match(
      stderr,
      /Ignored: name, data-dir, backup-to, root-password-file, witness, client-transport-.*\n/,
    );
    assert.ok(!existsSync(join(dir, "production-data")) && !existsSync(join(dir, "production-backup")));
  });

  it("has members that show their version", async () => {
    const script = 'ctl status; curl -s "${ETCD_ENDPOINTS%%,*}/metrics" | grep ^etclite_build';
    const { stdout } = await run("--members 2", script);
    assert.equal(
      stdout.split("\n").filter((line) => /^m\d /.test(line) && line.endsWith(` ${etcliteVersion}`)).length,
      2,
    );
    assert.ok(stdout.endsWith(`etclite_build_info{version="${etcliteVersion}"} 1\n`), stdout);
  });
});

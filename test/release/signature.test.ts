import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { appendFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { finishRelease, notesOf } from "../../scripts/release/finish.ts";
import { keyVariable, type SigningKey, signingKey } from "../../scripts/release/sign.ts";
import { repository } from "../framework/paths.ts";

const scratch = mkdtempSync(join(tmpdir(), "etclite-signature-"));
after(() => rmSync(scratch, { recursive: true, force: true }));

const { version } = JSON.parse(readFileSync(join(repository, "package.json"), "utf8")) as { version: string };

/** Creates a release directory like that of `npm run release`, with small placeholder files. */
function release(name: string, key: SigningKey | undefined): string {
  const dir = join(scratch, name);
  mkdirSync(join(dir, "image"), { recursive: true });
  writeFileSync(join(dir, "one.tar.gz"), "one");
  writeFileSync(join(dir, "image", "two"), "two");
  finishRelease(dir, notesOf(version, key, []), key);
  return dir;
}

/** Runs the verification command from the release notes. */
function check(dir: string): { isValid: boolean; output: string } {
  const notes = readFileSync(join(dir, "RELEASE-NOTES.md"), "utf8");
  const command = /```sh\n([\s\S]*?)```/.exec(notes)?.[1];
  assert.ok(command, "the notes have no command");
  const { status, stdout, stderr } = spawnSync("sh", ["-c", command], { cwd: dir, encoding: "utf8" });
  return { isValid: status === 0, output: stdout + stderr };
}

const runs = (binary: string): boolean => spawnSync(binary, ["--version"]).error === undefined;

it("reports an unreadable signing key", () => {
  const missing = join(scratch, "missing");
  assert.throws(() => signingKey({ [keyVariable]: missing }), /ETCLITE_SIGNING_KEY .* ENOENT/);
});

it("states in the notes that a release is not signed", () => {
  assert.equal(signingKey({}), undefined);
  const notes = readFileSync(join(release("unsigned", undefined), "RELEASE-NOTES.md"), "utf8");
  assert.match(notes, /This release is not signed/);
});

// These tools are optional: a host may have only Node and npm.
if (runs("ssh-keygen") && runs("sha256sum")) {
  describe("a signed release", () => {
    const newKey = (name: string): SigningKey => {
      const file = join(scratch, name);
      const made = spawnSync("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", file]);
      assert.equal(made.status, 0, String(made.stderr));
      return signingKey({ [keyVariable]: file })!;
    };
    const key = newKey("key");

    it("passes the verification in its notes, which name the key", () => {
      const dir = release("good", key);
      const { isValid, output } = check(dir);
      assert.ok(isValid, output);
      assert.ok(output.includes(key.fingerprint), output);
      assert.ok(readFileSync(join(dir, "RELEASE-NOTES.md"), "utf8").includes(key.fingerprint));
      for (const name of ["one.tar.gz", "image/two", "RELEASE-NOTES.md"])
        assert.match(output, new RegExp(`^${name}: OK$`, "m"));
    });

    it("is rejected if an archive was modified", () => {
      const dir = release("archive", key);
      appendFileSync(join(dir, "one.tar.gz"), "!");
      const { isValid, output } = check(dir);
      assert.ok(!isValid);
      assert.match(output, /^one\.tar\.gz: FAILED$/m);
    });

    it("is rejected if the checksums were modified", () => {
      const dir = release("sums", key);
      const sums = readFileSync(join(dir, "SHA256SUMS"), "utf8");
      writeFileSync(join(dir, "SHA256SUMS"), sums.replace(/^.*one\.tar\.gz\n/m, ""));
      assert.ok(!check(dir).isValid);
    });

    it("is rejected by an earlier release's allowed_signers if another key signed it", () => {
      const kept = readFileSync(join(release("earlier", key), "allowed_signers"));
      const dir = release("later", newKey("other"));
      writeFileSync(join(dir, "allowed_signers"), kept);
      assert.ok(!check(dir).isValid);
    });
  });
}

import assert from "node:assert/strict";
import { it } from "node:test";
import { withoutSecrets } from "./without-secrets.ts";

it("hides each kind of secret, and keeps the text around it", () => {
  const cases = [
    ['open "etclite-secret-1:a-b_C": ENOENT', 'open "etclite-secret-1:...": ENOENT'],
    ["http://etclite-join-1%3Aabc/x", "http://etclite-join-1%3A.../x"],
    ["user eyJhbGciOiJIUzI1NiJ9.e30.c2ln not found", "user eyJ... not found"],
    ["unknown flag --eyJhbGciOiJIUzI1NiJ9.e30.c2ln", "unknown flag --eyJ..."],
    ["AGE-SECRET-KEY-1QQQ is no file", "AGE-SECRET-KEY-1... is no file"],
    [
      String.raw`"-----BEGIN EC PRIVATE KEY-----\nMHc+/=\n-----END EC PRIVATE KEY-----"`,
      '"-----BEGIN EC PRIVATE KEY-----...-----END EC PRIVATE KEY-----"',
    ],
  ] as const;
  for (const [text, expected] of cases) assert.equal(withoutSecrets(text), expected);
});

it("keeps a message that only names a prefix", () => {
  const text = 'expected a join token, which begins with "etclite-join-1:"';
  assert.equal(withoutSecrets(text), text);
});

it("takes linear time on a name that a client has chosen", () => {
  const name = "eyJ-".repeat(64 * 1024);
  const before = process.cpuUsage();
  assert.equal(withoutSecrets(name), name);

  const spentMs = process.cpuUsage(before).user / 1000;
  assert.ok(spentMs < 1_000, `spent ${spentMs} ms`);
});

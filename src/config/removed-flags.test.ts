/** Flags, variables and keys of etcd 3.4 to 3.6 that map to their replacements in 3.7. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Notice } from "./config.ts";
import {
  type LoadInput,
  loadInvalid,
  loadInvalidYaml,
  loadValid,
  loadYaml,
  warnings,
} from "./testing/load.ts";

const legacyWarnings = (notices: readonly Notice[]): string[] =>
  warnings(notices).filter((message) => message.includes("is not in etcd 3.7"));

const legacyWarning = (old: string, now: string): string =>
  `${old} is not in etcd 3.7: it is treated as ${now}, unless that is also set`;

describe("a legacy flag", () => {
  it("maps to its replacement on the command line, with a warning", async () => {
    // kubeadm passes these two to etcd 3.5.
    const { config, notices } = await loadValid({
      args: ["--experimental-initial-corrupt-check=true", "--experimental-watch-progress-notify-interval=5s"],
    });
    assert.equal(config.featureGates.InitialCorruptCheck, true);
    assert.equal(config.watchProgressNotifyIntervalMs, 5_000);
    assert.deepEqual(config.explicit, ["feature-gates", "watch-progress-notify-interval"]);
    assert.deepEqual(legacyWarnings(notices), [
      legacyWarning("--experimental-initial-corrupt-check", "--feature-gates=InitialCorruptCheck=true"),
      legacyWarning("--experimental-watch-progress-notify-interval", "--watch-progress-notify-interval"),
    ]);
  });

  it("is accepted in the environment", async () => {
    const env = { ETCD_EXPERIMENTAL_TXN_MODE_WRITE_WITH_SHARED_BUFFER: "false" };
    const { config, notices } = await loadValid({ env });
    assert.equal(config.featureGates.TxnModeWriteWithSharedBuffer, false);
    assert.deepEqual(legacyWarnings(notices), [
      legacyWarning(
        "ETCD_EXPERIMENTAL_TXN_MODE_WRITE_WITH_SHARED_BUFFER",
        "--feature-gates=TxnModeWriteWithSharedBuffer=false",
      ),
    ]);
  });

  it("is accepted in a file", async () => {
    const { config, notices } = await loadYaml(
      "experimental-corrupt-check-time: 60000000000\nExperimental-Compact-Hash-Check-Enabled: true",
    );
    assert.equal(config.corruptCheckTimeMs, 60_000);
    assert.equal(config.featureGates.CompactHashCheck, true);
    assert.deepEqual(legacyWarnings(notices), [
      legacyWarning('"experimental-corrupt-check-time"', "--corrupt-check-time"),
      legacyWarning('"experimental-compact-hash-check-enabled"', "--feature-gates=CompactHashCheck=true"),
    ]);

    const invalid = await loadYaml("experimental-compact-hash-check-enabled: 1");
    assert.deepEqual(
      invalid.config.ignoredSettings.map(({ text }) => text),
      [
        'c.yml:1:42: "experimental-compact-hash-check-enabled" is ignored, because etclite cannot use its value: expected true or false, found the number 1',
      ],
    );
  });

  it("fails startup if set as both a flag and a variable, as in older etcd versions", async () => {
    const env = { ETCD_EXPERIMENTAL_MAX_LEARNERS: "2" };
    const { error } = await loadInvalid({ args: ["--experimental-max-learners=2"], env });
    assert.match(error, /^conflicting environment variable/);
  });

  it("is listed among the flags ignored because of a file", async () => {
    const args = ["--config-file=c.yml", "--experimental-max-learners=2"];
    const { config, notices } = await loadValid({ args, files: { "c.yml": "name: a" } });
    assert.equal(config.maxLearners, 1);
    const ignored = notices.find(({ message }) => message.includes("are ignored"));
    assert.deepEqual(ignored?.fields?.["flags"], ["--experimental-max-learners"]);
    assert.deepEqual(legacyWarnings(notices), []);
  });
});

describe("when both the legacy and the current flag are set", () => {
  const file = (text: string): LoadInput => ({ args: ["--config-file=c.yml"], files: { "c.yml": text } });

  const learners: LoadInput[] = [
    { args: ["--max-learners=3", "--experimental-max-learners=2"] },
    { args: ["--experimental-max-learners=2"], env: { ETCD_MAX_LEARNERS: "3" } },
    { args: ["--max-learners=3"], env: { ETCD_EXPERIMENTAL_MAX_LEARNERS: "2" } },
    file("max-learners: 3\nexperimental-max-learners: 2"),
  ];
  for (const given of learners) {
    it(`the current one wins: ${JSON.stringify(given)}`, async () =>
      assert.equal((await loadValid(given)).config.maxLearners, 3));
  }

  const gates: LoadInput[] = [
    {
      args: [
        "--feature-gates=PriorityRequest=true,CompactHashCheck=false",
        "--experimental-initial-corrupt-check",
        "--experimental-compact-hash-check-enabled",
      ],
    },
    {
      args: ["--experimental-initial-corrupt-check", "--experimental-compact-hash-check-enabled"],
      env: { ETCD_FEATURE_GATES: "PriorityRequest=true,CompactHashCheck=false" },
    },
    file(
      "feature-gates: PriorityRequest=true,CompactHashCheck=false\n" +
        "experimental-initial-corrupt-check: true\nexperimental-compact-hash-check-enabled: true",
    ),
  ];
  for (const given of gates) {
    it(`feature gates accumulate: ${JSON.stringify(given)}`, async () => {
      const { PriorityRequest, InitialCorruptCheck, CompactHashCheck } = (await loadValid(given)).config
        .featureGates;
      assert.deepEqual([PriorityRequest, InitialCorruptCheck, CompactHashCheck], [true, true, false]);
    });
  }
});

describe("a TLS key of an old sample file", () => {
  const file = (keys: string) => `peer-transport-security: { ${keys}, cert-file: c, key-file: k }`;

  it("is ignored with a warning if no check is lost", async () => {
    for (const text of [
      file("ca-file: null"),
      file("peer-cert-file: c"),
      file("ca-file: a, trusted-ca-file: a"),
      file("peer-client-cert-auth: false"),
      file("peer-client-cert-auth: true, trusted-ca-file: a"),
      "client-transport-security: { ca-file: a }",
    ])
      assert.equal(legacyWarnings((await loadYaml(text)).notices).length, 1, text);
  });

  it("is rejected if nothing else provides its check", async () => {
    for (const keys of ["ca-file: a", "ca-file: a, client-cert-auth: true", "peer-client-cert-auth: true"])
      assert.match((await loadInvalidYaml(file(keys))).error, /rename it to/);
  });
});

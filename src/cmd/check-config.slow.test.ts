import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { scratchDir } from "../../test/framework/scratch.ts";
import { loadValid } from "../config/testing/load.ts";
import { silentLogger } from "../lib/logger.ts";
import { superviseMember } from "../member/supervise-member.ts";
import { checkConfig } from "./check-config.ts";

async function check(args: string[]) {
  let text = "";
  const write = (more: string) => {
    text += more;
  };
  return { status: await checkConfig(args, {}, { out: write, err: write }), text };
}

const anyPort = "http://127.0.0.1:0";
const https = "--listen-client-urls=https://127.0.0.1:0";

describe("check-config", () => {
  const unstartable: [string[], RegExp][] = [
    [[https], /must be provided for client url/],
    [["--listen-client-http-urls=unixs://a:0"], /must be provided for client url/],
    [["--listen-metrics-urls=https://127.0.0.1:0"], /metrics secure url/],
    [["--listen-peer-urls=https://127.0.0.1:0"], /cannot listen on TLS/],
    [[https, "--cert-file=a"], /must both be present/],
    [["--peer-key-file=a"], /must both be present/],
    [[https, "--cert-file=a", "--key-file=b", "--client-cert-file=c"], /both absent/],
    [["--peer-auto-tls", "--peer-cert-allowed-cn=a", "--peer-cert-allowed-hostname=b"], /mutually exclusive/],
    [["--auth-token=simple,a"], /invalid auth options/],
    [["--auth-token=jwt,sign-method=HS257,priv-key=a"], /invalid auth options/],
    [["--auth-token=jwt,sign-method=HS256,pub-key=a"], /missing key data/],
    [["--auth-token=short"], /at least 16/],
    [["--auth-token-persistent"], /needs tokens signed/],
    [["--backup-to=s3://"], /expected s3:\/\/bucket/],
    [["--initial-cluster-state=auto", "--initial-cluster=default=nowhere"], /initial cluster/],
    [
      ["--listen-metrics-urls=http://127.0.0.1:1", "--listen-peer-urls=http://127.0.0.1:1"],
      /cannot bind both/,
    ],
  ];

  for (const [flags, message] of unstartable) {
    it(`rejects ${flags.join(" ")} as the start does`, async () => {
      const dataDir = join(scratchDir("check-config"), "data");
      const urls = [`--listen-client-urls=${anyPort}`, `--advertise-client-urls=${anyPort}`];
      const args = [`--data-dir=${dataDir}`, ...urls, ...flags];
      const { status, text } = await check(args);
      assert.equal(status, 1);
      assert.match(text, message);

      const { config } = await loadValid({ args });
      const stopping = new AbortController();
      const hooks = { signal: stopping.signal, mayWait: () => false, onServing: () => stopping.abort() };
      await assert.rejects(
        superviseMember({ config, logger: silentLogger, peers: false, ...hooks }),
        message,
      );
      assert.ok(!existsSync(dataDir));
    });
  }

  it("accepts files that it cannot see, and certificates that a start generates", async () => {
    const secure = [https, "--advertise-client-urls=https://a:1", "--listen-peer-urls=https://127.0.0.1:0"];
    for (const args of [
      [...secure, "--auto-tls", "--peer-auto-tls"],
      [...secure, "--cluster-secret-file=/none", "--auth-token-persistent"],
      [...secure, "--cert-file=a", "--key-file=b", "--peer-cert-file=a", "--peer-key-file=b"],
      ["--cert-file=unused", "--auth-token=jwt,sign-method=RS256,pub-key=/none"],
      ["--initial-advertise-peer-urls=http://10.0.0.1:2380", "--initial-cluster=default=http://node:2380"],
    ]) {
      const { status, text } = await check(args);
      assert.equal(status, 0, text);
      assert.doesNotMatch(text, /does not start/);
    }
  });

  it("warns about what prevents only a first start", async () => {
    for (const args of [
      ["--initial-cluster=other=http://localhost:2380"],
      ["--initial-cluster=default=http://localhost:2380,b=http://localhost:2380"],
      ["--initial-advertise-peer-urls=http://localhost:2390"],
      [
        "--initial-advertise-peer-urls=http://10.0.0.1:2380",
        "--initial-cluster=default=http://10.0.0.2:2380",
      ],
      ["--initial-cluster-state=auto", "--discovery-token=t", "--discovery-endpoints=a"],
    ]) {
      const { status, text } = await check(args);
      assert.equal(status, 0, text);
      assert.match(text, /^Warning: a member without data does not start: /m);
    }
  });
});

/**
 * The command line and environment. Input lines that start with `ETCD_` are variables; the rest are
 * arguments.
 */
import { entries } from "../../../src/config/config.ts";
import { variableOf } from "../../../src/config/option.ts";
import { load } from "../../../src/config/testing/load.ts";
import type { Target } from "../target.ts";

export async function open(): Promise<Target> {
  await load({});
  const flags = entries.map(([, { flag }]) => flag);
  return {
    seeds: [
      "--name=a\n--data-dir\nb\n--listen-client-urls=http://localhost:1,unix://a\n--advertise-client-urls=http://a:1",
      "--initial-cluster=a=http://a:1,b=http://b:1\n--initial-advertise-peer-urls=http://a:1\n-name\na",
      "ETCD_NAME=a\nETCD_HEARTBEAT_INTERVAL=100\n--election-timeout=1000\n--pre-vote=false",
      "--auto-compaction-mode=periodic\n--auto-compaction-retention=1h30m\n--quota-backend-bytes=8589934592",
      "--feature-gates=PriorityRequest=true\n--cors=*\n--host-whitelist=a,b\n--log-outputs=stderr",
    ].map((text) => Buffer.from(text)),
    dictionary: [
      ...flags.map((flag) => `\n--${flag}=`),
      ...flags.map((flag) => `\n${variableOf(flag)}=`),
      "http://",
      "http://[::1]:1",
      ",",
      "=",
    ],
    inputBytesMax: 32 * 1024,
    async run(input) {
      const lines = Buffer.from(input).toString().split("\n");
      const variables = lines.filter((line) => line.startsWith("ETCD_") && line.includes("="));
      const env = variables.map((line) => [
        line.slice(0, line.indexOf("=")),
        line.slice(line.indexOf("=") + 1),
      ]);
      const args = lines.filter((line) => !line.startsWith("ETCD_"));
      await load({ args, env: Object.fromEntries(env), defaultHost: "10.0.0.1" });
    },
  };
}

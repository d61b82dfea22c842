/** A configuration file. */
import { readFileSync } from "node:fs";
import { entries } from "../../../src/config/config.ts";
import { load } from "../../../src/config/testing/load.ts";
import type { Target } from "../target.ts";

export async function open(): Promise<Target> {
  // Load the YAML parser, the schema and other lazy modules before measuring.
  await load({ args: ["--config-file", "c.yml"], files: { "c.yml": "name: a\n" } });
  const example = readFileSync("etcd-config.example.yml", "utf8");
  const sections = example.split(/\n(?=[a-z#])/).filter((text) => /^[a-z]/m.test(text));
  const keys = entries.flatMap(([, { yaml }]) => (yaml === undefined ? [] : [`\n${yaml}: `]));
  return {
    seeds: [
      "name: a\ndata-dir: b\nlisten-client-urls: http://localhost:2379\nadvertise-client-urls: [http://a:1]\n",
      "client-transport-security:\n  cert-file: a\n  client-cert-auth: yes\nheartbeat-interval: 100\n",
      "a: &x {name: b}\n<<: *x\nlog-outputs: [a, 'b', \"c\"]\nsnapshot-count: 0x10\n",
      ...sections,
    ].map((text) => Buffer.from(text)),
    dictionary: [
      ...keys,
      "&a",
      "*a",
      "<<: ",
      "!!int ",
      "{",
      "}",
      "[",
      "]",
      "- ",
      "|\n",
      ">-\n",
      "---\n",
      "? ",
      "\t",
    ],
    inputBytesMax: 32 * 1024,
    slowMs: 1000,
    async run(input) {
      const text = Buffer.from(input).toString();
      await load({ args: ["--config-file", "c.yml"], files: { "c.yml": text } });
    },
  };
}

/** An embedded store works under the fake timers of each test runner. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { exec } from "../../framework/exec.ts";
import { projectWith } from "../../framework/npm-package.ts";
import type { Report } from "../../framework/report.ts";
import { fetchBinary, node } from "../../framework/runtimes.ts";

interface Runner {
  readonly name: string;
  readonly command: readonly string[];
  /** Declares `test`, `fake()` and `advance(ms)`. */
  readonly prelude: string;
}

const jestCalls = (api: string): string =>
  `const fake = () => ${api}.useFakeTimers(), advance = (ms) => ${api}.advanceTimersByTime(ms);`;
const preludes = {
  node: `import { mock, test } from "node:test";
const fake = () => mock.timers.enable({ now: Date.now() }), advance = (ms) => mock.timers.tick(ms);`,
  vitest: `import { test, vi } from "vitest";\n${jestCalls("vi")}`,
  jest: `import { jest, test } from "@jest/globals";\n${jestCalls("jest")}`,
  bun: `import { jest, test } from "bun:test";\n${jestCalls("jest")}`,
};

const moments = ["before the import", "before the start", "after the start"] as const;

function sample(prelude: string, moment: (typeof moments)[number]): string {
  const fakeAt = (at: typeof moment) => (at === moment ? "fake();" : "");
  return `${prelude}
import assert from "node:assert/strict";
import { mkdtempSync } from "node:fs";

test("a store", async () => {
  ${fakeAt("before the import")}
  const { Etcd, EtcdCluster } = await import("etclite");
  const { connect } = await import("etclite/client");
  ${fakeAt("before the start")}
  const stores = [await Etcd.start({ memory: true }), await Etcd.start({ dataDir: mkdtempSync("data-") })];
  const cluster = await EtcdCluster.start({ members: 3 });
  ${fakeAt("after the start")}

  for (const { client } of stores) {
    await client.kv.put("token", "ada", { ttlSeconds: 60 });
    assert.equal(await client.kv.updateJson("visits", (count = 0) => count + 1), 1);
    advance(50_000);
    assert.equal((await client.kv.get("token"))?.value, "ada");
    advance(12_000);
    assert.equal(await client.kv.get("token"), undefined);
  }

  for (const endpoints of [stores[0].endpoint, cluster.endpoints]) {
    const remote = await connect(endpoints);
    await remote.kv.put("greeting", "hello");
    await remote.close();
  }
  for (const server of [...stores, cluster]) await server.close();
});
`;
}

export async function checkFakeTimers(report: Report): Promise<void> {
  const newNode = await fetchBinary(node);
  const runners: Runner[] = [
    { name: "node:test", command: [newNode, "--test"], prelude: preludes.node },
    {
      name: "Vitest",
      command: [newNode, "node_modules/.bin/vitest", "run", "--testTimeout=60000"],
      prelude: preludes.vitest,
    },
    {
      name: "Jest",
      command: [newNode, "--experimental-vm-modules", "node_modules/.bin/jest", "--testTimeout=60000"],
      prelude: preludes.jest,
    },
    { name: "Bun", command: [process.execPath, "test", "--timeout=60000"], prelude: preludes.bun },
  ];

  let project: Promise<string> | undefined;
  for (const { name, command, prelude } of runners) {
    for (const moment of moments) {
      const run = async () => {
        project ??= projectWith("vitest@5", "jest@30");
        const cwd = await project;
        writeFileSync(join(cwd, "timers.test.js"), sample(prelude, moment));

        const [binary, ...args] = command;
        const { status, stdout, stderr } = await exec(binary!, [...args, "timers.test.js"], {
          cwd,
          timeoutMs: 90_000,
        });
        assert.equal(status, 0, stdout + stderr);
      };
      await report.check(`fake timers of ${name}, enabled ${moment}`, run, 700_000);
    }
  }
}

/**
 * Runs the marked code blocks of documents verbatim against a server, in order and in one shell per document.
 */
import assert from "node:assert/strict";
import { mkdirSync, symlinkSync } from "node:fs";
import { basename, join } from "node:path";
import type { Report } from "../../framework/report.ts";
import { commandsOf, ScriptRun } from "../../framework/script-run.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { etcdDir } from "../../framework/tools.ts";

export interface DocumentSuite {
  readonly binary: string;
  readonly dir: string;
  readonly report: Report;
}

/** The expected output of each document, in order. */
const expected: Readonly<Record<string, readonly RegExp[]>> = {
  "docs/clients/recipes.md": [
    /^services\/web\/10\.0\.0\.7:8080$/m,
    /^DELETE\nservices\/web\/10\.0\.0\.7:8080$/m,
    /^lock acquired$/m,
    /^leader\/web\/[0-9a-f]+\nnode-1$/m,
    /^SUCCESS\n\nOK$/m,
  ],
};

export async function documentChecks({ binary, dir, report }: DocumentSuite): Promise<void> {
  const bin = join(dir, "bin");
  mkdirSync(bin, { recursive: true });
  const isEtcd = basename(binary) === "etcd";
  for (const name of ["etcdctl", "etcdutl"]) {
    symlinkSync(isEtcd ? join(await etcdDir(), name) : binary, join(bin, name));
  }
  const server = await ServerProcess.ready({ binary, dir: join(dir, "server") });
  const env = { PATH: `${bin}:${process.env["PATH"]}`, ETCDCTL_ENDPOINTS: `127.0.0.1:${server.clientPort}` };
  for (const [path, patterns] of Object.entries(expected)) {
    await report.check(`the commands of ${path}`, async () => {
      const cwd = join(dir, basename(path));
      mkdirSync(cwd);
      const run = new ScriptRun(commandsOf(path, "run"), cwd, env);
      try {
        const { status, output } = await run.ended;
        assert.equal(status, 0, output);
        let rest = output;
        for (const pattern of patterns) {
          const found = pattern.exec(rest);
          assert.ok(found, `${pattern} in\n${output}`);
          rest = rest.slice(found.index + found[0].length);
        }
      } finally {
        await run.end();
      }
    });
  }
  await server.stop();
}

/** Type-checks and runs every `ts` block of the README and the guides, each as a module of its own. */
import assert from "node:assert/strict";
import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { EtcdCluster } from "../../../src/embed/index.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { CodeBlocks } from "../../framework/document-session.ts";
import { exec } from "../../framework/exec.ts";
import { repository } from "../../framework/paths.ts";
import type { Report } from "../../framework/report.ts";
import { fetchBinary, node } from "../../framework/runtimes.ts";
import { Service } from "./examples.ts";
import { readmeFiles } from "./readme.ts";

/** The first has only declarations, and test/tidy checks the sample of the second. */
const otherPages = ["docs/reference/api.md", "docs/clients/http-api.md"];

/** What a block that is not a complete module may use without declaring it. */
const context = `import * as api from "etclite/client";
declare global {
  var client: api.EtcdClient, kv: api.KeyValues, op: typeof api.op, compare: typeof api.compare;
  var connect: typeof api.connect, OutcomeUnknownError: typeof api.OutcomeUnknownError;
  function serve(options: { signal: AbortSignal }): Promise<void>;
  function migrate(options: { signal: AbortSignal; fencingToken: number }): Promise<void>;
}
const client = await api.connect();
const log = (text: string) => async () => console.log(text);
Object.assign(globalThis, api, { client, kv: client.kv, serve: log("serving"), migrate: log("migrating") });
await client.kv.put("users/ada", "admin");
setInterval(() => client.kv.put("config/color", "blue"), 100);
`;

/**
 * By an excerpt of the block: its output, and whether it then keeps running. Other blocks only have to
 * finish.
 */
const expectations: Readonly<Record<string, readonly [output: RegExp, isEndless?: true]>> = {
  "// hello.mts": [/^put greeting hello from TypeScript$/m],
  SIGTERM: [/^connected$/m],
  "services/web/10.0.0.7": [/'services\/web\/10\.0\.0\.7:8080'/, true],
  "fencing token $": [/^lock acquired, fencing token \d+$/m],
  "leader/web": [/^leading$/m, true],
  "config/mode": [/^created$/m],
  "isAllowed(": [/^allowed$/m],
  "alerts/disk-full": [/^sending the alert$/m],
  "view.get(": [/'10\.0\.0\.5:80'/, true],
  "term.signal": [/^serving$/m, true],
  "kv.scan(": [/^users\/ada admin$/m],
  "requests deleted": [/^0 requests deleted$/m],
  'watch("config/"': [/^put config\/color blue$/m, true],
  "election.observe()": [/^10\.0\.0\.5:81$/m, true],
};

export async function checkGuides(project: string, report: Report): Promise<void> {
  const cwd = join(project, "guides");
  mkdirSync(cwd);
  writeFileSync(join(cwd, "context.ts"), context);
  const guides = readdirSync(join(repository, "docs"), { recursive: true }).map((name) => `docs/${name}`);
  const blocks = ["README.md", ...guides]
    .filter((page) => page.endsWith(".md") && !otherPages.includes(page))
    .flatMap((page) =>
      new CodeBlocks(page).unused("ts").map((text, at) => ({ name: `${page}, block ${at + 1}`, text })),
    )
    .filter(({ text }) => !readmeFiles.some((file) => text.startsWith(`// ${file}\n`)));
  const nodeBinary = await fetchBinary(node);
  for (const [at, { name, text }] of blocks.entries()) {
    await report.check(`guides: ${name}`, () => runBlock(text, `${at}.ts`, cwd, nodeBinary));
  }
  await report.check("guides: the blocks compile under --strict", async () => {
    for (const part of Object.keys(expectations))
      assert.ok(
        blocks.some(({ text }) => text.includes(part)),
        part,
      );
    const tsc = join(repository, "node_modules", ".bin", "tsc");
    const flags =
      "--ignoreConfig --strict --noEmit --allowImportingTsExtensions --module nodenext --types node --typeRoots";
    const args = [...flags.split(" "), join(repository, "node_modules", "@types"), ...readdirSync(cwd)];
    const { status, stdout } = await exec(tsc, args, { cwd });
    assert.equal(status, 0, stdout);
  });
}

/** Saves a block as `file` in `cwd`, and runs it against a new cluster. */
async function runBlock(text: string, file: string, cwd: string, nodeBinary: string): Promise<void> {
  const isSecure = text.includes("a.example");
  const security = isSecure && { tls: true, users: [{ name: "app", password: "secret" }] };
  await using cluster = await EtcdCluster.start({ members: 1, ...security });

  const local = text
    .replace(
      /"(?:https:\/\/\w\.example|http:\/\/127\.0\.0\.1|localhost):[28]379"/g,
      `"${cluster.endpoints[0]}"`,
    )
    .replace("ca.crt", cluster.certificates?.caFile ?? "");
  const isComplete = text.includes("import { connect }");
  const code = `${isComplete ? "export {};" : 'import "./context.ts";'}\n${local}console.log("finished");\n`;
  writeFileSync(join(cwd, file), code);

  const [output = /^/, isEndless] =
    Object.entries(expectations).find(([part]) => text.includes(part))?.[1] ?? [];
  using service = new Service(nodeBinary, [file], cwd, cluster.env);
  await service.prints(output);
  if (!isEndless) await service.prints(/^finished$/m);

  const closesClient = text.includes(".close()") || (isComplete && text.includes("await using"));
  if (closesClient) {
    if (text.includes("SIGTERM")) service.stop();
    await eventually("the process exits", () => service.status === 0);
  }
}

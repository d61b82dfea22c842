/**
 * `npm run suite -- clone`: starts, tests, compiles and packs a fresh clone with a single runtime on PATH.
 * The system's other commands, such as `sh` and `git`, remain available.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, realpathSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { commitCopy } from "../../framework/copy-repository.ts";
import { CodeBlocks } from "../../framework/document-session.ts";
import { mustExec } from "../../framework/exec.ts";
import { Report } from "../../framework/report.ts";
import { bun, deno, fetchBinary, type NpmBinary, node } from "../../framework/runtimes.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { cleanEnvironment, ServerProcess } from "../../framework/server-process.ts";

interface Runtime {
  /** Everything that the user has installed. */
  readonly tools: readonly NpmBinary[];
  readonly commands: Readonly<Record<"install" | "start" | "test" | "compile" | "pack", string>>;
  /** How the embedding guide runs its first application, and the package's command. */
  readonly usage: readonly [string, string];
}

const runtimes: readonly Runtime[] = [
  {
    tools: [node, { name: "npm", version: "12.2.3" }],
    commands: {
      install: "npm install --no-save",
      start: "npm start --",
      test: "npm test",
      compile: "npm run compile",
      pack: "npm run pack",
    },
    usage: ["node hello.mjs", "npm exec -- etclite"],
  },
  {
    // Not the pinned version, so that compiling with the user's Bun would produce a different binary.
    tools: [{ ...bun, version: "1.4.5" }],
    commands: {
      install: "bun install",
      start: "bun start",
      test: "bun run test",
      compile: "bun run compile",
      pack: "bun run pack",
    },
    usage: ["bun hello.mjs", "bun run etclite"],
  },
  {
    tools: [deno],
    commands: {
      install: "deno install",
      start: "deno task start",
      test: "deno task test",
      compile: "deno task compile",
      pack: "deno task pack",
    },
    usage: ["deno run -A hello.mjs", "deno run -A etclite"],
  },
];

const timeoutMs = 30 * 60_000;

const { values: options } = parseArgs({
  options: { only: { type: "string", default: "" }, help: { type: "boolean", short: "h", default: false } },
});
if (options.help) {
  console.log(`usage: npm run suite -- clone [--only PATTERN]
  --only PATTERN   run the checks whose names match, such as "deno" or "start|compile"`);
  process.exit(0);
}

const dir = scratchDir("clone");
const clone = join(dir, "etclite");
const git = (...args: string[]) => mustExec("git", args, { cwd: clone });
await commitCopy(clone);

const report = new Report({ filter: new RegExp(options.only) });
const hosts = await Promise.all(
  runtimes.map(async ({ tools, commands, usage }) => ({
    ...commands,
    usage,
    env: await environmentWith(tools),
  })),
);
type Host = (typeof hosts)[number];
let firstDigest: string | undefined;

for (const host of hosts) {
  await checkFresh(`${host.start} serves requests`, () => serve(host));
  await checkFresh(`${host.start} serves requests after ${host.install}`, async () => {
    await run(host, host.install);
    await serve(host);
  });
  await checkFresh(`${host.test} passes`, () => run(host, host.test));
  await checkFresh(`${host.compile} builds the same binary as the other runtimes`, async () => {
    await run(host, host.compile);
    await run(host, "dist/etclite --version");
    const digest = createHash("sha256")
      .update(readFileSync(join(clone, "dist", "etclite")))
      .digest("hex");
    firstDigest ??= digest;
    assert.equal(digest, firstDigest);
  });
  await checkFresh(`${host.pack} leads to a running application`, () => followGuide(host));
}
await checkFresh("a clone can switch between runtimes", async () => {
  for (const installer of [...hosts, ...hosts.toReversed().slice(1)]) {
    await run(installer, installer.install);
    for (const host of hosts) await run(host, `${host.start} --version`);
    assertPinnedVersions();
  }
});
report.finish();

/**
 * Runs `body` in a clone without ignored files. It must install the pinned versions and leave `git status`
 * clean.
 */
function checkFresh(name: string, body: () => Promise<unknown>): Promise<void> {
  const check = async () => {
    await git("reset", "--hard");
    await git("clean", "-dx", "--force");
    await body();
    assertPinnedVersions();
    assert.equal((await git("status", "--porcelain")).stdout, "");
  };
  return report.check(name, check, timeoutMs);
}

/**
 * Returns an environment whose PATH has `tools` and the system's commands, but no other runtime or package
 * manager.
 */
async function environmentWith(tools: readonly NpmBinary[]): Promise<NodeJS.ProcessEnv> {
  const bin = join(dir, `only-${tools[0]!.name}`);
  mkdirSync(bin);
  for (const tool of tools) symlinkSync(realpathSync(await fetchBinary(tool)), join(bin, tool.name));
  for (const name of readdirSync("/usr/bin")) {
    if (!/^(node|nodejs|npm|npx|bunx?|deno)$/.test(name))
      symlinkSync(join("/usr/bin", name), join(bin, name));
  }
  // `npm run` exports the paths of Node and npm, and its own settings.
  const inherited = Object.entries(cleanEnvironment()).filter(([name]) => !/^(npm_|NODE$)/.test(name));
  return { ...Object.fromEntries(inherited), PATH: bin };
}

function run({ env }: Host, command: string): Promise<unknown> {
  return mustExec("sh", ["-c", command], { cwd: clone, env, timeoutMs });
}

async function serve({ env, start }: Host): Promise<void> {
  // npm's shell does not forward signals. `timeout` sends them to its process group, as a terminal does.
  const server = await ServerProcess.start({
    binary: "timeout",
    leadingArgs: ["10m", "env", "--chdir", clone, ...start.split(" ")],
    dir: scratchDir("clone-server"),
    env,
  });
  try {
    await server.ready(timeoutMs, 200);
    assert.equal((await fetch(`${server.url}/console/main.js`)).status, 200);
  } finally {
    await server.stop();
  }
}

async function followGuide({ env, pack, usage: [application, etclite] }: Host): Promise<void> {
  const guide = new CodeBlocks("docs/clients/embedding.md");
  const script = `${guide.take(pack)}${guide.write("hello.mjs", "// hello.mjs")}${application}
${etclite} run -- ${etclite} ctl put greeting hello`;

  rmSync(join(dir, "my-app"), { recursive: true, force: true });
  const { stdout } = await mustExec("sh", ["-ec", script], { cwd: clone, env, timeoutMs });
  assert.match(stdout, /^hello\nput app\/a 1\nhttp:\S+\nOK\n$/m);
}

function assertPinnedVersions(): void {
  const read = (path: string) => JSON.parse(readFileSync(join(clone, path), "utf8"));
  const packages: Record<string, { version: string; optional?: boolean }> =
    read("package-lock.json").packages;
  for (const [path, { version, optional }] of Object.entries(packages)) {
    if (optional && !existsSync(join(clone, path))) continue; // for another platform
    assert.equal(read(join(path, "package.json")).version, version, path);
  }
}

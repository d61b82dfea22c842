/**
 * Builds the tests in etcd's Go module `tests`, at the version that test/tools/etcd pins. Those that need the
 * adapter are built from an edited copy in the tools cache. No edit changes an assertion.
 */
import { createHash } from "node:crypto";
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { mustExec } from "../../framework/exec.ts";
import { repository, toolsDir } from "../../framework/paths.ts";
import { buildGoTests, goModule, hashOf, prepareOnce } from "../../framework/tools.ts";

const modulePath = "go.etcd.io/etcd/tests/v3";
const pinsDir = join(repository, "test", "tools", "etcd");
/** Go files that are added to the copy, at the same relative paths. */
const adapterDir = join(import.meta.dirname, "adapter");

export interface Edit {
  readonly purpose: string;
  /** A file, or a directory that stands for all Go files below it. Relative to the module. */
  readonly path: string;
  /** Must have the flag `g`. */
  readonly find: RegExp;
  readonly replacement: string;
  /** The number of matches in the pinned version. */
  readonly count: number;
}

const edits: readonly Edit[] = [
  {
    purpose: "make a member's server a process",
    path: "framework/integration/cluster.go",
    find: /^\tServer +\*etcdserver\.\w+$/gm,
    replacement: "\texternal",
    count: 1,
  },
  {
    purpose: "remove the method that starts a server in-process",
    path: "framework/integration/cluster.go",
    find: /^func \(m \*Member\) Launch\(.*?^\}$/gms,
    replacement: "",
    count: 1,
  },
  {
    purpose: "remove the imports of that method",
    path: "framework/integration/cluster.go",
    find: /^\t"(log|.*\/(tls|tlsutil|httptest|cmux|etcdhttp|v3rpc|v3client|v3election|v3lock))"\n/gm,
    replacement: "",
    count: 10,
  },
  {
    purpose: "let the adapter wrap the constructor of members",
    path: "framework/integration/cluster.go",
    find: /^func MustNewMember\(/gm,
    replacement: "func newUpstreamMember(",
    count: 1,
  },
  {
    // Each read is now a call. In etcd's order, they can see the old leader and then none, which ends the
    // wait early.
    purpose: "swap the two reads that wait for a new leader",
    path: "framework/integration/cluster.go",
    find: /(m\.Server\.Lead\(\) == 0) \|\| (\(m\.Server\.Lead\(\) == oldLead\))/g,
    replacement: "$2 || $1",
    count: 1,
  },
  {
    purpose: "start embedded servers as processes",
    path: "integration",
    find: /embed\.StartEtcd\((.+)\)$/gm,
    // The conversion keeps the import of embed in use.
    replacement: "integration.StartEmbedded((*embed.Config)($1))",
    count: 11,
  },
  {
    purpose: "change the type of embedded servers",
    path: "integration",
    find: /\*embed\.Etcd\b/g,
    replacement: "*integration.Embedded",
    count: 4,
  },
  {
    // These tests share a working directory, and each has the same PID in its own namespace.
    purpose: "give the sockets of embedded servers unique names",
    path: "integration/embed/embed_test.go",
    find: /os\.Getpid\(\)/g,
    replacement: "$&+time.Now().Nanosecond()",
    count: 1,
  },
  {
    purpose: "let the adapter provide the bbolt file",
    path: "integration",
    find: /\.DataDir, "member", "snap", "db"/g,
    replacement: ".BackendPath()",
    count: 3,
  },
  {
    purpose: "let the adapter choose the reader of the WAL",
    path: "robustness/report/wal.go",
    find: /^func ReadWAL\(/gm,
    replacement: "func readEtcdWAL(",
    count: 1,
  },
];

const removedPaths: readonly string[] = [
  // Unit tests without a server.
  "integration/v2store",
  // Tests of a client-side cache, which is a further module.
  "integration/cache_test.go",
];

/**
 * Applies an edit to the copy in `moduleDir`.
 * @throws Error, before it changes a file, unless the edit has the expected number of matches.
 */
export function applyEdit(moduleDir: string, { purpose, path, find, replacement, count }: Edit): void {
  const target = join(moduleDir, path);
  const files = path.endsWith(".go") ? [target] : goFilesIn(target).map((name) => join(target, name));
  const texts = new Map(files.map((file) => [file, readFileSync(file, "utf8")]));

  const found = [...texts.values()].flatMap((text) => text.match(find) ?? []).length;
  if (found !== count)
    throw new Error(`cannot ${purpose}: ${find} has ${found} matches in etcd's ${path}, expected ${count}`);

  for (const [file, text] of texts) writeFileSync(file, text.replace(find, replacement));
}

function goFilesIn(dir: string): string[] {
  return readdirSync(dir, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".go"));
}

/** Returns the directory of the unedited module, which is read-only. */
export const originalModule = (): Promise<string> => goModule("etcd", modulePath);

/** Builds a package of the unedited module that runs servers as child processes. Returns the test binary. */
export async function buildOriginalTests(pkg: string): Promise<string> {
  const binary = join(toolsDir, `etcd-${hashOf(pinsDir)}`, `${pkg}.test`);
  await buildGoTests(pinsDir, `${modulePath}/${pkg}`, binary, ["-tags=e2e"]);
  return binary;
}

export interface TestPackage {
  readonly binary: string;
  /** The tests find their fixtures relative to this working directory. */
  readonly cwd: string;
}

/** Builds a package of the edited copy. */
export async function buildAdaptedTests(pkg: string): Promise<TestPackage> {
  const moduleDir = await adaptedModule();
  const cwd = join(moduleDir, pkg);
  const binary = join(cwd, "package.test");
  await buildGoTests(join(moduleDir, ".."), `${modulePath}/${pkg}`, binary);
  return { binary, cwd };
}

/** Returns the packages of the edited copy that have integration tests. */
export async function integrationPackages(): Promise<string[]> {
  const files = goFilesIn(join(await adaptedModule(), "integration"));
  const packages = files
    .filter((name) => name.endsWith("_test.go"))
    .map((name) => join("integration", name, ".."));
  return [...new Set(packages)].sort();
}

/**
 * Returns the directory of the edited copy, creating it if necessary. Its parent has a go.mod that uses the
 * copy.
 */
async function adaptedModule(): Promise<string> {
  const dir = join(toolsDir, `etcd-adapted-${hashOfInputs()}`);
  const moduleDir = join(dir, "tests");
  await prepareOnce("a copy of etcd's tests", dir, async () => {
    cpSync(pinsDir, dir, { recursive: true });
    await copyWritable(await originalModule(), moduleDir);
    await mustExec("go", ["mod", "edit", `-replace=${modulePath}=./tests`], { cwd: dir });

    for (const path of removedPaths) rmSync(join(moduleDir, path), { recursive: true });
    for (const edit of edits) applyEdit(moduleDir, edit);
    cpSync(adapterDir, moduleDir, { recursive: true });
  });
  return moduleDir;
}

function hashOfInputs(): string {
  const changes = edits.map(({ path, find, replacement, count }) => [path, String(find), replacement, count]);
  const inputs = JSON.stringify([hashOf(pinsDir), hashOf(adapterDir), removedPaths, changes]);
  return createHash("sha256").update(inputs).digest("hex").slice(0, 12);
}

/** Copies a directory out of Go's module cache, whose files and directories are read-only. */
export async function copyWritable(from: string, to: string): Promise<void> {
  await mustExec("cp", ["-R", from, to]);
  await mustExec("chmod", ["-R", "u+w", to]);
}

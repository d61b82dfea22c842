/**
 * etcd's tests/common and tests/e2e, which run unedited against a directory of executables named etcd,
 * etcdctl and etcdutl.
 */
import { cpSync, mkdirSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { repository } from "../../framework/paths.ts";
import { cleanEnvironment } from "../../framework/server-process.ts";
import { tool } from "../../framework/tools.ts";
import { buildOriginalTests, copyWritable, originalModule } from "./etcd-module.ts";
import type { EtcdSuite } from "./etcd-suite.ts";
import { listTests, testArguments } from "./go-test.ts";
import { checkIsolation, execIsolated } from "./isolation.ts";
import type { Expectation } from "./verdicts.ts";

/**
 * Most tests take seconds and the longest in tests/e2e a minute, but some e2e tests wait forever for a log
 * line.
 */
const timeoutMinutes = { common: 20, e2e: 5 };

interface Options {
  readonly name: keyof typeof timeoutMinutes;
  readonly binary: string;
  readonly dir: string;
  readonly expectations: readonly Expectation[];
  /** Binaries to use as etcdctl and etcdutl; etcd's own by default. */
  readonly etcdctl?: string | undefined;
  readonly etcdutl?: string | undefined;
}

export async function endToEndSuite(options: Options): Promise<EtcdSuite> {
  await checkIsolation();
  const binary = await buildOriginalTests(options.name);
  const { bin, fixtures, cwd, env } = await prepare(options);

  const run = async (name: string) => {
    // A member started without a data directory leaves default.etcd behind, and the next one would reuse it.
    rmSync(join(cwd, "default.etcd"), { recursive: true, force: true });
    const { args, timeoutMs } = testArguments(name, timeoutMinutes[options.name]);
    const paths = ["-bin-dir", bin, "-cert-dir", fixtures];
    const result = await execIsolated(binary, [...args, ...paths], { cwd, env, timeoutMs });
    return result.stdout + result.stderr;
  };

  const names = await listTests({ binary, cwd });
  return {
    name: options.name,
    tests: names.map((name) => ({ name, run: () => run(name) })),
    expectations: options.expectations,
    // All tests use the same working directory.
    concurrency: 1,
    // Their time limits of 10 to 40 s include starting dozens of processes, which a busy host delays.
    rerunsAlone: true,
  };
}

interface TestLayout {
  readonly bin: string;
  readonly fixtures: string;
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
}

/**
 * Creates the layout that etcd's test framework expects: fixtures next to its working directory, and a
 * directory of executables.
 */
async function prepare(options: Options): Promise<TestLayout> {
  const root = join(options.dir, options.name);
  const bin = join(root, "bin");
  const cwd = join(root, "tests", options.name);
  const temporary = join(root, "tmp");
  for (const dir of [bin, cwd, temporary]) mkdirSync(dir, { recursive: true });
  const fixtures = join(root, "tests", "fixtures");
  await copyWritable(join(await originalModule(), "fixtures"), fixtures);
  // One test starts a server with the example configuration file, at its path in etcd's source tree.
  cpSync(join(repository, "etcd-config.example.yml"), join(root, "etcd.conf.yml.sample"));
  symlinkSync(options.binary, join(bin, "etcd"));
  symlinkSync(options.etcdctl ?? (await tool("etcdctl")), join(bin, "etcdctl"));
  symlinkSync(options.etcdutl ?? (await tool("etcdutl")), join(bin, "etcdutl"));
  return { bin, cwd, fixtures, env: { ...cleanEnvironment(), TMPDIR: temporary } };
}

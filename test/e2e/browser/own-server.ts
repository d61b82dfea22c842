/** Checks that each get a server and a page of their own. */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { Cluster } from "../../framework/cluster/cluster.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { type ConsoleSuite, keysOf, openConsole } from "./console-page.ts";
import { storeOf } from "./many-keys.ts";

export interface Scene {
  readonly suite: ConsoleSuite;
  readonly server: ServerProcess;
  readonly page: Page;
  readonly keys: ReturnType<typeof keysOf>;
  readonly store: ReturnType<typeof storeOf>;
  /** Goes to what follows `#/` in the console's URL. */
  open(path: string): Promise<unknown>;
}

type Check = (scene: Scene) => Promise<void>;

/** `name` is that of the server's directory. */
async function inScene(suite: ConsoleSuite, name: string, run: Check): Promise<void> {
  const server = await ServerProcess.ready({ binary: suite.binary, dir: join(suite.dir, name) });
  const { page, problems, close } = await openConsole(suite, server.url);
  const open = (path: string) => page.evaluate(`location.hash = ${JSON.stringify(`#/${path}`)}`);
  try {
    await run({ suite, server, page, keys: keysOf(server), store: storeOf(server.clientPort), open });
  } finally {
    await close();
    await server.stop();
  }
  assertNoScriptErrors(problems);
}

function assertNoScriptErrors(problems: readonly string[]): void {
  // The browser also logs the requests that a check has made fail.
  assert.deepEqual(
    problems.filter((text) => !text.includes("net::ERR_")),
    [],
  );
}

export interface ClusterScene {
  readonly suite: ConsoleSuite;
  readonly cluster: Cluster;
  /** The console of the first member. */
  readonly page: Page;
}

/** Like `checkEach`, with a cluster of three members. */
export async function checkEachInCluster(
  suite: ConsoleSuite,
  checks: Readonly<Record<string, (scene: ClusterScene) => Promise<void>>>,
): Promise<void> {
  for (const [name, run] of Object.entries(checks)) {
    const check = async () => {
      const cluster = await Cluster.start({ binary: suite.binary, dir: join(suite.dir, run.name), size: 3 });
      const { page, problems, close } = await openConsole(suite, cluster.members[0]!.url);
      try {
        await run({ suite, cluster, page });
      } finally {
        await close();
        await cluster.close();
      }
      assertNoScriptErrors(problems);
    };
    await suite.report.check(name, check, 180_000);
  }
}

export async function checkEach(suite: ConsoleSuite, checks: Readonly<Record<string, Check>>): Promise<void> {
  for (const [name, run] of Object.entries(checks)) {
    await suite.report.check(name, () => inScene(suite, run.name, run), 180_000);
  }
}

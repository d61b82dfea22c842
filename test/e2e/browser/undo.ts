/** Tests that an undo on a live store restores what the mistake deleted, and admits what it cannot know. */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { dateAndTime } from "../../../src/console/times.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import {
  button,
  type ConsoleSuite,
  keysOf,
  openConsole,
  pressInDialog,
  screenshots,
} from "./console-page.ts";
import { numbered, storeOf } from "./many-keys.ts";

const timeoutMs = 300_000;

export async function checkUndo(suite: ConsoleSuite): Promise<void> {
  const { binary, dir, report } = suite;
  const server = await ServerProcess.ready({ binary, dir: join(dir, "undo") });
  const check = (name: string, run: (page: Page, world: World) => Promise<void>) =>
    report.check(
      name,
      async () => {
        const { page, problems, close } = await openConsole(suite, server.url);
        await run(page, { suite, server, store: storeOf(server.clientPort) }).finally(close);
        assert.deepEqual(problems, []);
      },
      timeoutMs,
    );

  await check("an undo leaves the keys absent that were deleted later", laterDeletions);
  await check("an undo covers a mistake of thousands of requests, among 10,000 keys", longMistake);
  await check("the console's own undo revives no key that was deleted again", ownUndo);
  await check("a deleted prefix leads to its undo", deletedPrefix);
  await check("the undo of a prefix restores the selected deletions, each with its last values", ownValues);
  await check("the undo of a prefix looks its keys up only if it is not empty", emptyPrefix);
  await server.stop();

  await report.check("warns of a time at which the member was down", () => missedTime(suite), timeoutMs);
}

interface World {
  readonly suite: ConsoleSuite;
  readonly server: ServerProcess;
  readonly store: ReturnType<typeof storeOf>;
}

async function openPreview(page: Page, { url }: ServerProcess, prefix: string, revision: number) {
  await page.goto(`${url}/console#/keys/${prefix}?prefix&revision=${revision}`);
  await page.getByText(`Showing revision ${revision}`).waitFor();
  await button(page, "Copy to…").click();
  await pressInDialog(page, "Preview");
  await page.getByRole("dialog", { name: "Restore these keys?" }).waitFor({ timeout: timeoutMs });
}

async function laterDeletions(page: Page, { suite, server, store }: World): Promise<void> {
  const revision = await store.put([...numbered("jobs/lost/", 4), ...numbered("jobs/done/", 3)]);
  const mistake = await store.removePrefix("jobs/lost/");
  await store.removeEach(numbered("jobs/done/", 3));
  await store.put(["jobs/lost/00000"]);
  await store.removeEach(["jobs/lost/00000"]);

  await openPreview(page, server, "jobs/", revision);
  await page.getByText("3 new, 0 unchanged").waitFor();
  await page.getByText("4 keys were deleted later, and stay absent").waitFor();
  assert.equal(await page.getByLabel("up to revision").inputValue(), String(mistake));
  await screenshots(suite, page, "undo-later");

  const third = page.getByLabel(`1 key at revision ${mistake + 2}`);
  await third.check();
  await page.getByText("5 new, 0 unchanged").waitFor();
  await page.getByLabel("All deletions (7 keys)").check();
  await page.getByText("7 new, 0 unchanged").waitFor();
  assert.equal(await page.getByText("deleted later").count(), 0);
  await page.getByLabel("All deletions").uncheck();
  assert.equal(await third.isChecked(), false);

  await pressInDialog(page, "Restore");
  await page.getByText("Restored 3 keys. 4 keys were deleted later").waitFor();
  assert.deepEqual([await store.count("jobs/lost/"), await store.count("jobs/done/")], [3, 0]);
  assert.equal(await keysOf(server).storedAt("jobs/lost/00000"), undefined);

  // A repeated undo must not take the next deletion for the mistake.
  await openPreview(page, server, "jobs/", revision);
  await page.getByText("0 new, 3 unchanged").waitFor();
  await page.getByRole("dialog").getByText("4 keys were deleted later, and stay absent").waitFor();
}

async function emptyPrefix(page: Page, { server, store }: World): Promise<void> {
  await store.put(numbered("queue/done/", 3_000));
  await store.removePrefix("queue/");
  await store.put(numbered("queue/open/", 3));
  await store.removePrefix("queue/");
  await page.goto(`${server.url}/console#/keys/queue/?prefix`);

  let txnCount = 0;
  page.on("request", (request) => {
    if (request.url().endsWith("/Txn")) txnCount++;
  });
  await button(page, "Undo the deletion").click();
  await page.getByText("3 new, 0 unchanged").waitFor();
  assert.ok(txnCount < 10, `${txnCount} transactions`);
  await pressInDialog(page, "Cancel");

  await keysOf(server).put("queue/open/00000", "written again");
  await button(page, "Undo the deletion").click();
  await page.getByLabel("3 keys at revision").check();
  await page.getByText("2 new, 0 unchanged, 1 with a different value").waitFor();
}

async function longMistake(page: Page, { suite, server, store }: World): Promise<void> {
  const [lost, loggedOut] = [numbered("users/profiles/", 9_000), numbered("users/sessions/", 1_000)];
  const revision = await store.put([...lost, ...loggedOut]);
  const end = await store.removeEach(lost);
  await store.removeEach(loggedOut);

  const startedMs = performance.now();
  await openPreview(page, server, "users/", revision);
  console.log(`  the preview took ${Math.round(performance.now() - startedMs)} ms`);
  await page.getByText("9,999 keys were deleted later, and stay absent").waitFor();
  await screenshots(suite, page, "undo-many");

  await page.getByLabel("up to revision").fill(String(end));
  await page.keyboard.press("Enter");
  await page.getByText("9,000 new, 0 unchanged").waitFor();
  await page.getByText("1,000 keys were deleted later, and stay absent (users/sessions/").waitFor();
  await screenshots(suite, page, "undo-many-chosen");
  assert.equal(await store.count("users/"), 0);

  await pressInDialog(page, "Restore");
  await page.getByText("Restored 9,000 keys.").waitFor({ timeout: timeoutMs });
  assert.deepEqual([await store.count("users/profiles/"), await store.count("users/sessions/")], [9_000, 0]);
}

/** The selection takes two transactions. */
async function ownUndo(page: Page, { server, store }: World): Promise<void> {
  await store.removePrefix("jobs/");
  await store.removePrefix("users/");
  const keys = numbered("token-", 150);
  await store.put([...keys, "token-earlier"]);
  await store.removeEach(["token-earlier"]);

  await page.reload();
  await page.getByRole("treeitem", { name: keys[0]! }).waitFor();
  await button(page, "Select").click();
  await button(page, "All").click();
  await button(page, "Delete").click();
  await pressInDialog(page, "Delete");
  await page.getByText("Deleted 150 keys.").waitFor();

  await store.put([keys[0]!, "token-later"]);
  await store.removeEach([keys[0]!, "token-later"]);
  await button(page, "Undo").click();
  await page.getByText(`1 key was deleted later, and stays absent (${keys[0]})`).waitFor();
  await pressInDialog(page, "Restore");
  await page.getByText("Restored 149 keys.").waitFor();
  assert.equal(await store.count("token-"), 149);
  assert.equal(await keysOf(server).storedAt(keys[0]!), undefined);
}

async function deletedPrefix(page: Page, { suite, server, store }: World): Promise<void> {
  await store.put(["app/config", "app/queue/done", ...numbered("app/queue/", 5)]);
  await store.removeEach(["app/queue/done"]);
  const mistake = await store.removePrefix("app/queue/");

  await page.goto(`${server.url}/console#/keys/app/?prefix`);
  const row = page.getByRole("row", { name: "queue/ deleted" });
  await row.waitFor();
  await page.getByText("Measured at").waitFor();
  await row.getByRole("link").click();
  await page.getByRole("row", { name: "done deleted" }).waitFor();
  await screenshots(suite, page, "deleted-prefix");

  await button(page, "Undo the deletion").click();
  // The two deletions could be one mistake.
  await page.getByText("Select the deletions to undo.").waitFor();
  await page.getByLabel(`5 keys at revision ${mistake}`).check();
  await page.getByText("1 key was deleted earlier, and stays absent").waitFor();
  await screenshots(suite, page, "deleted-prefix-preview");
  await pressInDialog(page, "Restore");
  await page.getByText("Restored 5 keys.").waitFor();
  assert.equal(await store.count("app/queue/"), 5);
}

async function ownValues(page: Page, { suite, server, store }: World): Promise<void> {
  const { put, storedAt } = keysOf(server);
  const lost = numbered("w/lost/", 300);
  await store.put([...lost, ...numbered("w/tmp/", 400)]);
  await store.removePrefix("w/tmp/");
  await put(lost[0]!, "current");
  const mistakeEnd = await store.removeEach(lost);
  await store.put(["w/later"]);
  await store.removeEach(["w/later"]);

  await page.goto(`${server.url}/console#/keys/w/?prefix`);
  await button(page, "Undo the deletion").click();
  await page.getByText("700 keys were deleted earlier, and stay absent").waitFor();

  await page.getByLabel("All deletions (701 keys)").check();
  await page.getByLabel("400 keys at revision").uncheck();
  await page.getByLabel("w/later").uncheck();
  await page.getByText("300 new, 0 unchanged").waitFor();
  assert.ok(Number(await page.getByLabel("up to revision").inputValue()) >= mistakeEnd);
  await screenshots(suite, page, "undo-range");

  await pressInDialog(page, "Restore");
  await page.getByText("Restored 300 keys.").waitFor();
  assert.deepEqual([await store.count("w/"), await storedAt(lost[0]!)], [300, "current"]);
}

async function missedTime(suite: ConsoleSuite): Promise<void> {
  const cluster = await Cluster.start({ binary: suite.binary, dir: join(suite.dir, "missed"), size: 3 });
  try {
    const [first, , third] = cluster.members as [ClusterMember, ClusterMember, ClusterMember];
    const store = storeOf(first.clientPort);
    const before = await store.put(["before"]);
    assert.equal(await storeOf(third.clientPort).count("before"), 1);
    await third.stop();
    await cluster.waitForLeader();

    await store.put(["missed/1"]);
    const missed = await store.put(["missed/2"]);
    const timeMs = 1_000 * Math.ceil(Date.now() / 1_000) + 1_000;
    await eventually("that time has passed", () => Date.now() > timeMs);
    await cluster.startMember(third);
    await third.ready();

    const { page, problems, close } = await openConsole(suite, third.url);
    const showTime = async () => {
      await page.getByLabel("As of").fill(dateAndTime(timeMs));
      await page.keyboard.press("Enter");
    };
    const warning = page.getByText(`the store was at a revision from ${before} to ${missed}.`);
    await showTime();
    await page.getByText(`Showing revision ${before}`).waitFor();
    await warning.waitFor();
    await screenshots(suite, page, "missed-time");
    await page.reload();
    await warning.waitFor();

    await button(page, `Show revision ${missed}`).click();
    await page.getByRole("treeitem", { name: "missed/" }).waitFor();
    await warning.waitFor();
    await button(page, "Show now").click();
    await warning.waitFor({ state: "detached" });

    await page.goto(`${first.url}/console`);
    await showTime();
    await page.getByText(`Showing revision ${missed}`).waitFor();
    assert.equal(await page.locator(".past").getByRole("alert").count(), 0);
    await close();
    assert.deepEqual(problems, []);
  } finally {
    await cluster.close();
  }
}

/** Tests the console of two members on a shared log, while a member and then the database fail. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { PostgresServer, postgresBinDir } from "../../framework/postgres.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { type ConsoleSuite, openConsole, screenshots } from "./console-page.ts";

export async function checkSharedLog(suite: ConsoleSuite): Promise<void> {
  const { binary, dir, report } = suite;
  if (postgresBinDir() === undefined)
    return report.lacksPrerequisite("shared log", "PostgreSQL is not installed");
  const postgres = await PostgresServer.start();
  const start = (name: string) =>
    ServerProcess.ready({
      binary,
      dir: join(dir, `shared-${name}`),
      flags: [`--name=${name}`, `--shared-log=${postgres.url()}`],
    });
  const [first, second] = [await start("m1"), await start("m2")];
  const { page, problems, close } = await openConsole(suite, first.url, { at: "cluster" });
  const assertNoQuorum = async () =>
    assert.doesNotMatch((await page.locator("body").textContent())!, /quorum|voter|WAL/);

  await report.check("names the shared log, and explains how members join and leave", async () => {
    await page.getByRole("heading", { name: "2 of 2 members healthy" }).waitFor();
    await page.getByText(`postgres://127.0.0.1:${postgres.port}/etclite?schema=etclite`).waitFor();
    await page.getByRole("button", { name: "Add member" }).click();
    await page.getByText("join by themselves").waitFor();
    await screenshots(suite, page, "shared-log");
    await page.getByRole("button", { name: "Remove: m2" }).click();
    await page.getByText("It joins again if it is restarted").waitFor();
    await assertNoQuorum();
    await page.keyboard.press("Escape");
    await page.getByRole("link", { name: "Metrics" }).click();
    await page.getByText("Shared log call duration").waitFor();
    await assertNoQuorum();
  });
  await report.check("shows that one member of a shared log is enough", async () => {
    await second.kill();
    await page.getByRole("link", { name: "Cluster" }).click();
    await page.getByText("One member is enough").waitFor();
    await assertNoQuorum();
    await screenshots(suite, page, "shared-log-one-member");
  });
  await report.check("shows an outage of the shared log, and its end", async () => {
    await postgres.stop();
    await page.getByText("m1 cannot use the shared log").waitFor();
    await page.getByText("No responding member reaches the shared log").waitFor();
    await assertNoQuorum();
    await screenshots(suite, page, "shared-log-outage");
    await postgres.restart();
    await page.getByText(/The shared log is available again|reaches a leader again/).waitFor();
    assert.deepEqual(problems, []);
  });
  await close();
  await Promise.all([first.kill(), second.kill(), postgres.stop()]);
}

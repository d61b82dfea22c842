/** Tests the fault panel of `etclite dev`. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { Page } from "playwright-core";
import { killOnExit } from "../../framework/exec.ts";
import { type ConsoleSuite, covered, openConsole, screens, screenshot, tooWide } from "./console-page.ts";

export async function checkFaults(suite: ConsoleSuite): Promise<void> {
  await suite.report.check("the fault panel works while its own member is down", async () => {
    const child = spawn(suite.binary, ["dev", "--members=3", "--port=0"], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    killOnExit(child);
    const exited = once(child, "exit");
    try {
      const banner = String((await once(child.stdout, "data"))[0]);
      const [member, control] = [...banner.matchAll(/(\S+)\/console$/gm)].map(([, url]) => url!);
      await checkPanel(suite, member!, control!);
    } finally {
      child.kill("SIGINT");
      await exited;
    }
  });
}

async function press(page: Page, label: string, name: string, tag: string): Promise<void> {
  await page.getByRole("button", { name: `${label} ${name}`, exact: true }).click();
  await page.getByRole("region", { name }).getByText(tag, { exact: true }).waitFor();
}

async function checkPanel(suite: ConsoleSuite, member: string, control: string): Promise<void> {
  const isServing = () =>
    fetch(`${member}/version`, { signal: AbortSignal.timeout(2_000) }).then(
      ({ ok }) => ok,
      () => false,
    );
  for (const { name, viewport } of screens) {
    const { page, problems, close } = await openConsole(suite, member, { at: "faults", viewport });
    await press(page, "Delay", "m2", "+200 ms");
    assert.deepEqual(problems, []);
    await (name === "desktop" ? press(page, "Kill", "m1", "killed") : press(page, "Pause", "m1", "paused"));
    assert.equal(await isServing(), false);
    await press(page, "Partition", "m3", "partitioned");
    await page.getByText("The cluster has no leader.", { exact: true }).waitFor();
    await page.locator(".notice").last().waitFor({ state: "detached" });
    assert.deepEqual([await tooWide(page), await covered(page)], [[], []]);
    await screenshot(suite, page, `faults-${name}`);

    const standalone = await openConsole(suite, control, { at: "", viewport, colorScheme: "dark" });
    await press(standalone.page, "Restore", "m3", "running");
    await screenshot(suite, standalone.page, `faults-standalone-${name}`);
    assert.deepEqual(standalone.problems, []);
    await standalone.close();

    await page.getByRole("button", { name: "Restore all" }).click();
    await page.getByText("all members are restored").waitFor();
    assert.equal(await isServing(), true);
    await close();
  }
}

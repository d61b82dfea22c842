/** Helpers for opening and inspecting the console in a browser. */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { postJson } from "../../framework/http.ts";
import type { ServerProcess } from "../../framework/server-process.ts";
import type { BrowserSuite } from "./protocols.ts";

export const base64 = (text: string): string => Buffer.from(text).toString("base64");
export const toUrl = (key: string): string => encodeURIComponent(key);

/** Reads and writes keys as another client. */
export const keysOf = ({ clientPort }: ServerProcess) => ({
  /** Resolves to the revision of the put. */
  async put(key: string, value: string, lease = "0"): Promise<number> {
    const request = { key: base64(key), value: base64(value), lease };
    const { header } = await postJson<{ header: { revision: string } }>(clientPort, "/v3/kv/put", request);
    return Number(header.revision);
  },
  remove: (key: string) => postJson(clientPort, "/v3/kv/deleterange", { key: base64(key) }),
  async storedAt(key: string): Promise<string | undefined> {
    const { kvs } = await postJson<{ kvs?: { value?: string }[] }>(clientPort, "/v3/kv/range", {
      key: base64(key),
    });
    return kvs?.[0] && Buffer.from(kvs[0].value ?? "", "base64").toString();
  },
});

export const screens = [
  { name: "desktop", viewport: { width: 1280, height: 800 } },
  { name: "phone", viewport: { width: 390, height: 844 } },
] as const;
export const colorSchemes = ["light", "dark"] as const;

export interface ConsoleSuite extends BrowserSuite {
  /** Directory for screenshots. */
  readonly pictures: string;
}

export interface OpenOptions {
  readonly viewport?: { readonly width: number; readonly height: number };
  readonly colorScheme?: "light" | "dark";
  /** The view to open first. */
  readonly at?: string;
}

export interface OpenPage {
  readonly page: Page;
  /** Script errors and Content Security Policy violations reported by the browser. */
  readonly problems: string[];
  close(): Promise<void>;
}

/** Opens the console of the server at `url`. */
export async function openConsole(
  { browser }: BrowserSuite,
  url: string,
  options: OpenOptions = {},
): Promise<OpenPage> {
  const { at = "keys", ...more } = options;
  const context = await browser.newContext({ viewport: screens[0].viewport, ...more });
  const page = await context.newPage();
  const problems: string[] = [];
  page.on("pageerror", (error) => problems.push(error.message));
  page.on("console", (message) => {
    // The browser also logs failed calls, which the page handles itself.
    const isHttpError = /^Failed to load resource: the server responded with a status of/.test(
      message.text(),
    );
    if (message.type() === "error" && !isHttpError) problems.push(message.text());
  });
  await page.goto(`${url}/console#/${at}`);
  return { page, problems, close: () => context.close() };
}

export async function logIn(page: Page, name: string, password: string): Promise<void> {
  const dialog = page.getByRole("dialog", { name: "Log in" });
  await dialog.getByLabel("User", { exact: true }).fill(name);
  await dialog.getByLabel("Password").fill(password);
  await dialog.getByRole("button", { name: "Log in" }).click();
}

/** Simulates switching to another tab and back. */
export const setVisible = (page: Page, isVisible: boolean) =>
  page.evaluate(`
    Object.defineProperty(document, "hidden", { value: ${!isVisible}, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
  `);

export const node = (page: Page, name: string) =>
  page.getByRole("treeitem", { name, exact: true }).locator(".node").first();

export const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });

export const pressInDialog = (page: Page, name: string) =>
  page.getByRole("dialog").getByRole("button", { name, exact: true }).click();

/** Waits for the scan of a prefix, and returns the cells of its table without the headings. */
export async function sizeRows(page: Page): Promise<string[][]> {
  await page.getByText("Measured at").waitFor();
  return page.evaluate(`
    [...document.querySelectorAll(".sizes tr:has(td)")].map((row) => [...row.cells].map((cell) => cell.textContent))
  `);
}

export const screenshot = ({ pictures }: ConsoleSuite, page: Page, name: string) =>
  page.screenshot({ path: join(pictures, `${name}.png`) });

/**
 * Takes a screenshot at each screen size and in each theme, after checking that nothing is too wide. Ends
 * with the desktop size and the light theme.
 */
export async function screenshots(suite: ConsoleSuite, page: Page, name: string): Promise<void> {
  for (const screen of screens.toReversed()) {
    await page.setViewportSize(screen.viewport);
    assert.deepEqual(await tooWide(page), [], `too wide in ${name}`);
    for (const colorScheme of colorSchemes.toReversed()) {
      await page.emulateMedia({ colorScheme });
      await screenshot(suite, page, `${name}-${screen.name}-${colorScheme}`);
    }
  }
}

/** Returns the containers that overflow horizontally, and the key names that are cut off. */
export const tooWide = (page: Page): Promise<string[]> =>
  page.evaluate(`
    [...document.querySelectorAll("main, .scroll, .pane, dialog, .tree .name, td.key")]
      .filter((box) => box.scrollWidth > box.clientWidth + 1)
      .map((box) => box.className + ": " + box.scrollWidth + " of " + box.clientWidth)
  `);

/** Returns the visible texts and controls whose center is covered by another element. */
export const covered = (page: Page): Promise<string[]> =>
  page.evaluate(`
    [...document.querySelectorAll("button, a, input, select, h1, h2, p, td, dd, .name")].filter((element) => {
      const { left, right, top, bottom } = element.getBoundingClientRect();
      const [x, y] = [(left + right) / 2, (top + bottom) / 2];
      if (right - left < 2 || bottom - top < 2 || !element.checkVisibility()) return false;
      for (let box = element.parentElement; box; box = box.parentElement) {
        if (getComputedStyle(box).overflowY === "visible" && getComputedStyle(box).overflowX === "visible") continue;
        const part = box.getBoundingClientRect();
        if (x < part.left || x > part.right || y < part.top || y > part.bottom) return false;
      }
      const there = document.elementFromPoint(x, y);
      return there !== null && !element.contains(there) && !there.contains(element);
    }).map((element) => element.textContent)
  `);

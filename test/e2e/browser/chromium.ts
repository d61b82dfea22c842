/**
 * Launches the system's Chromium (`ETCLITE_CHROMIUM` or a standard path) through playwright-core. Nothing is
 * downloaded.
 */
import { existsSync } from "node:fs";
import { type Browser, chromium, type LaunchOptions } from "playwright-core";

const candidates = [process.env["ETCLITE_CHROMIUM"], "/usr/bin/chromium", "/usr/bin/google-chrome"];

export const launchChromium = async (): Promise<Browser> => chromium.launch(launchOptions());

export function launchOptions(): LaunchOptions {
  const executablePath = candidates.find((path) => path !== undefined && existsSync(path));
  if (executablePath === undefined) {
    throw new Error("Chromium not found: install the chromium package, or set ETCLITE_CHROMIUM");
  }
  return {
    executablePath,
    args: [
      "--headless",
      "--no-sandbox",
      "--disable-gpu",
      "--disable-quic",
      "--no-first-run",
      "--disable-background-networking",
      "--disable-component-update",
      "--disable-sync",
    ],
  };
}

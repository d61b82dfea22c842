/**
 * Runs each line of its standard input, a JSON `[id, code]`, as the body of an async function, and prints
 * `[id, outcome]`. It does nothing when the input ends, so that only the store can keep the process alive.
 */
import * as fs from "node:fs";
import { createInterface } from "node:readline";
import { pathToFileURL } from "node:url";

/** As for a server process, the npm package loads faster than the sources: see source-server.ts. */
const main = process.env["ETCLITE_MAIN"];
const packaged = main && new URL("../library/index.js", pathToFileURL(main)).href;
const { Etcd } = await import(packaged ?? "../index.ts");

/** Blocks the thread until the file exists. */
function blockUntil(path: string): void {
  const cell = new Int32Array(new SharedArrayBuffer(4));
  while (!fs.existsSync(path)) Atomics.wait(cell, 0, 0, 5);
}

/** Drops the POSIX locks of this process, as a build tool does. */
function readAllFiles(dir: string): void {
  for (const entry of fs.readdirSync(dir, { recursive: true, withFileTypes: true })) {
    if (entry.isFile()) fs.readFileSync(`${entry.parentPath}/${entry.name}`);
  }
}

Object.assign(globalThis, { Etcd, fs, blockUntil, readAllFiles });
const AsyncFunction = (async () => {}).constructor as new (code: string) => () => Promise<unknown>;

createInterface({ input: process.stdin }).on("line", async (line) => {
  const [id, code] = JSON.parse(line) as [number, string];
  const outcome = await new AsyncFunction(code)().then(
    (value) => ({ value }),
    ({ name, message }: Error) => ({ error: { name, message } }),
  );
  process.stdout.write(`${JSON.stringify([id, outcome])}\n`);
});

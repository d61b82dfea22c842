/**
 * Starts worker threads from etclite's source files. A file's URL depends on the build: in an executable from
 * `bun build --compile`, `import.meta.url` is the URL of the bundle at the root of a virtual directory, and
 * additional entry points are stored below that root under their paths in src/.
 */
import { Worker } from "node:worker_threads";

/** Matches the root of that virtual directory on Unix and on Windows. */
const isCompiled = /^file:\/\/\/(?:\$bunfs|[A-Z]:\/(?:~|%7E)BUN)\//.test(import.meta.url);

/** The npm package contains transpiled .js files. */
const isBuilt = !isCompiled && import.meta.url.endsWith(".js");

/**
 * Returns the URL of a source file, given its path in src/. A worker's file must also be listed as an entry
 * point in compile.ts.
 */
export function sourceUrl(pathInSrc: string): URL {
  const path = isBuilt ? pathInSrc.replace(/\.ts$/, ".js") : pathInSrc;
  return new URL(`${isCompiled ? "./" : "../"}${path}`, import.meta.url);
}

export function startWorker(pathInSrc: string, workerData: unknown): Worker {
  return new Worker(sourceUrl(pathInSrc), { workerData });
}

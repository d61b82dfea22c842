/**
 * Starts worker threads from etclite's source files. A file's URL depends on the build: in an executable from
 * `bun build --compile`, `import.meta.url` is the URL of the bundle at the root of a virtual directory, and
 * additional entry points are stored below that root under their paths in src/.
 */
import { EventEmitter } from "node:events";
import type { Worker } from "node:worker_threads";

/** Loaded on first use, so that a lean worker does not load it on Bun. */
const workerThreads = () => process.getBuiltinModule("node:worker_threads");
const isBun = "bun" in process.versions;

/** Matches the root of that virtual directory on Unix and on Windows. */
const isCompiled = /^file:\/\/\/(?:\$bunfs|[A-Z]:\/(?:~|%7E)BUN)\//.test(import.meta.url);

/** The npm package contains transpiled .js files. */
const isBuilt = !isCompiled && import.meta.url.endsWith(".js");

/** In the npm package this module is in chunks/, and in the sources it is in lib/runtime/. */
const pathToRoot = isCompiled ? "./" : isBuilt ? "../" : "../../";

/**
 * Returns the URL of a source file, given its path in src/. compile.ts makes each worker's file an entry
 * point.
 */
export function sourceUrl(pathInSrc: string): URL {
  const path = isBuilt ? pathInSrc.replace(/\.ts$/, ".js") : pathInSrc;
  return new URL(`${pathToRoot}${path}`, import.meta.url);
}

export function startWorker(pathInSrc: string, workerData: unknown): Worker {
  return new (workerThreads().Worker)(sourceUrl(pathInSrc), { workerData });
}

/** Emits "message", "error" and "exit", as a `Worker` of `node:worker_threads` does. */
export interface LeanWorker extends EventEmitter {
  postMessage(message: unknown, transfer?: readonly ArrayBuffer[]): void;
  /** Resolves when the thread has exited. */
  terminate(): Promise<unknown>;
}

/** The part of Bun's global `Worker`, and of the global scope inside it, that is used here. */
interface WebPort {
  postMessage(message: unknown, transfer?: readonly ArrayBuffer[]): void;
  addEventListener(type: string, listener: (event: WebEvent) => void): void;
}
type WebEvent = { readonly data: unknown; readonly message: string; readonly code: number };
const web = globalThis as unknown as WebPort & { Worker: new (url: URL) => WebPort & { terminate(): void } };

/**
 * Starts a worker that communicates through `leanParentPort`. On Bun it is a Web Worker, because
 * `node:worker_threads` loads the stream modules into every thread, which takes 2 MiB and delays startup.
 */
export function startLeanWorker(pathInSrc: string): LeanWorker {
  if (!isBun) return startWorker(pathInSrc, undefined);
  const worker = new web.Worker(sourceUrl(pathInSrc));
  const events = new EventEmitter();
  const exited = new Promise((resolve) => events.once("exit", resolve));
  worker.addEventListener("message", ({ data }) => events.emit("message", data));
  worker.addEventListener("error", ({ message }) => events.emit("error", new Error(message)));
  worker.addEventListener("close", ({ code }) => events.emit("exit", code));
  return Object.assign(events, {
    postMessage: (message: unknown, transfer: readonly ArrayBuffer[] = []) =>
      worker.postMessage(message, transfer),
    terminate: () => {
      worker.terminate();
      return exited;
    },
  });
}

/** Called in a thread of `startLeanWorker`. Subscribes to the parent's messages, and returns the function that sends one. */
export function leanParentPort<Incoming, Outgoing>(
  onMessage: (message: Incoming) => void,
): (message: Outgoing) => void {
  if (isBun) web.addEventListener("message", ({ data }) => onMessage(data as Incoming));
  const port = isBun ? web : workerThreads().parentPort!.on("message", onMessage);
  return (message) => port.postMessage(message);
}

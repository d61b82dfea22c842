/** Starts worker threads from etclite's source files, in every kind of build. */
import { EventEmitter } from "node:events";
import type { Worker } from "node:worker_threads";

/** Loaded on first use, so that a lean worker does not load it on Bun. */
const workerThreads = () => process.getBuiltinModule("node:worker_threads");
const existsSync = (url: URL) => process.getBuiltinModule("node:fs").existsSync(url);
const isBun = "bun" in process.versions;

export const isMainThread = (): boolean => workerThreads().isMainThread;

/** The entry points of the workers, relative to src/. The builds bundle each one under that path. */
export const workerPaths = [
  "backup/sorted-names-worker.ts",
  "lib/runtime/disk/full-sync-worker.ts",
  "lib/runtime/passwords/password-worker.ts",
  "storage/backend/sqlite/worker.ts",
] as const;
type WorkerPath = (typeof workerPaths)[number];

/**
 * Only the npm package defines this: the code of each worker as one module without imports of other files.
 */
declare const ETCLITE_WORKER_CODE: Readonly<Record<WorkerPath, string>> | undefined;
const workerCode = typeof ETCLITE_WORKER_CODE === "undefined" ? undefined : ETCLITE_WORKER_CODE;

/**
 * Locates a worker by replacing this module's own path below the build's root with `path`. That own path is
 * lib/runtime/start-worker.ts in the sources and in machine code, a .js file in chunks/ in the npm package,
 * and a file at the root in the JIT build. The URL is edited as text because, given a relative URL, the
 * ahead-of-time compiler would include every file that it could name.
 */
function urlOf(path: WorkerPath): URL {
  const url = import.meta.url;
  const file = url.endsWith(".js") ? path.replace(/ts$/, "js") : path;
  const fileUrl = new URL(url.replace(/(?:lib\/runtime\/|chunks\/)?[^/]+$/, file));

  if (workerCode === undefined || existsSync(fileUrl)) return fileUrl;

  // An application has bundled the npm package without the files of the workers, so use the embedded copy of
  // their code.
  const code = `${workerCode[path]}\n//# sourceURL=etclite/${path}`;
  return new URL(`data:text/javascript,${encodeURIComponent(code)}`);
}

/**
 * @throws Error on Deno if NODE_UNIQUE_ID is set, because the thread would crash with an unrelated message.
 */
export function startWorker(path: WorkerPath, workerData: unknown): Worker {
  if ("deno" in process.versions && process.env["NODE_UNIQUE_ID"]) {
    throw new Error("Deno cannot start a thread while NODE_UNIQUE_ID is set: unset that variable");
  }
  return new (workerThreads().Worker)(urlOf(path), { workerData });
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
export function startLeanWorker(path: WorkerPath): LeanWorker {
  if (!isBun) return startWorker(path, undefined);

  const worker = new web.Worker(urlOf(path));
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

/**
 * Called in a thread of `startLeanWorker`. Subscribes to the parent's messages, and returns the function that
 * sends one.
 */
export function leanParentPort<Incoming, Outgoing>(
  onMessage: (message: Incoming) => void,
): (message: Outgoing) => void {
  if (isBun) {
    web.addEventListener("message", ({ data }) => onMessage(data as Incoming));
    return (message) => web.postMessage(message);
  }

  const port = workerThreads().parentPort!;
  port.on("message", onMessage);
  return (message) => port.postMessage(message);
}

/**
 * Starts worker threads from etclite's source files, in every kind of build. The threads are isolated from an
 * application that embeds the server: they inherit none of its flags or preloaded modules, and only their own
 * messages are delivered.
 */
import { EventEmitter } from "node:events";

/** Loaded on first use, so that a worker does not load it on Bun. */
const workerThreads = () => process.getBuiltinModule("node:worker_threads");
const isBun = "bun" in process.versions;

export const isMainThread = (): boolean => workerThreads().isMainThread;

/** The entry points of the workers, relative to src/. */
export const workerPaths = [
  "backup/sorted-names-worker.ts",
  "runtime/disk/full-sync-worker.ts",
  "runtime/passwords/password-worker.ts",
  "storage/backend/sqlite/worker.ts",
] as const;
type WorkerPath = (typeof workerPaths)[number];

/**
 * Only the npm package defines this: the code of each worker as a script that loads no other file.
 * A worker could not load a file of the package from an application's bundle, or from one of Yarn's archives.
 */
declare const ETCLITE_WORKER_CODE: Readonly<Record<WorkerPath, string>> | undefined;
const workerCode = typeof ETCLITE_WORKER_CODE === "undefined" ? undefined : ETCLITE_WORKER_CODE;

/**
 * Locates a worker by replacing this module's own path below the build's root with `path`. That own path is
 * runtime/start-worker.ts in the sources and in machine code, and a file at the root in the JIT build.
 * The URL is edited as text because, given a relative URL, the ahead-of-time compiler would include every
 * file that it could name.
 */
function urlOf(path: WorkerPath): URL {
  if (workerCode !== undefined) {
    const code = Buffer.from(workerCode[path]);
    return new URL(`data:text/javascript;base64,${code.toString("base64")}`);
  }

  const url = import.meta.url;
  const file = url.endsWith(".js") ? path.replace(/ts$/, "js") : path;
  return new URL(url.replace(/(?:runtime\/)?[^/]+$/, file));
}

/** Marks a message as etclite's. Runtimes and tools use the same port, as Node does with `--watch`. */
interface Envelope {
  readonly etcliteMessage: unknown;
}

const envelopeOf = (message: unknown): Envelope => ({ etcliteMessage: message });

/** Returns a listener for a port, which passes only etclite's messages to `onMessage`. */
function ownMessages<Message>(onMessage: (message: Message) => void): (data: unknown) => void {
  return (data) => {
    const isOwn = typeof data === "object" && data !== null && Object.hasOwn(data, "etcliteMessage");
    if (isOwn) onMessage((data as Envelope).etcliteMessage as Message);
  };
}

interface Thread {
  postMessage(message: unknown, transfer: readonly ArrayBuffer[]): void;
  ref(): void;
  unref(): void;
  terminate(): unknown;
}

/** Emits "message", "error" and "exit", as a `Worker` of `node:worker_threads` does. */
export interface WorkerThread extends EventEmitter, Pick<Thread, "ref" | "unref"> {
  postMessage(message: unknown, transfer?: readonly ArrayBuffer[]): void;
  /** Resolves when the thread has exited. */
  terminate(): Promise<unknown>;
}

/** The part of Bun's global `Worker`, and of the global scope inside it, that is used here. */
interface WebPort {
  postMessage(message: unknown): void;
  addEventListener(type: string, listener: (event: WebEvent) => void): void;
}
type WebEvent = { readonly data: unknown; readonly message: string; readonly code: number };
const web = globalThis as unknown as WebPort & { Worker: new (url: URL) => WebPort & Thread };

/**
 * Starts a worker that communicates through `connectToParent`.
 * @throws Error on Deno if NODE_UNIQUE_ID is set, because the thread would crash with an unrelated message.
 */
export function startWorker(path: WorkerPath): WorkerThread {
  const events = new EventEmitter();
  const exited = new Promise((resolve) => events.once("exit", resolve));
  const onData = ownMessages((message) => events.emit("message", message));
  const start = isBun ? startWebThread : startNodeThread;
  const thread = start(path, events, onData);

  return Object.assign(events, {
    postMessage: (message: unknown, transfer: readonly ArrayBuffer[] = []) =>
      thread.postMessage(envelopeOf(message), transfer),
    ref: () => thread.ref(),
    unref: () => thread.unref(),
    // Only a Web Worker returns no promise.
    terminate: async () => thread.terminate() ?? exited,
  });
}

/** On Bun, `node:worker_threads` loads the stream modules into every thread: 2 MiB, and a slower start. */
function startWebThread(path: WorkerPath, events: EventEmitter, onData: (data: unknown) => void): Thread {
  const worker = new web.Worker(urlOf(path));
  worker.addEventListener("message", ({ data }) => onData(data));
  worker.addEventListener("error", ({ message }) => events.emit("error", new Error(message)));
  worker.addEventListener("close", ({ code }) => events.emit("exit", code));
  return worker;
}

function startNodeThread(path: WorkerPath, events: EventEmitter, onData: (data: unknown) => void): Thread {
  const isDeno = "deno" in process.versions;
  if (isDeno && process.env["NODE_UNIQUE_ID"]) {
    throw new Error("Deno cannot start a thread while NODE_UNIQUE_ID is set: unset that variable");
  }

  // Deno would need the permission to read every variable.
  const inherited = isDeno ? {} : process.env;
  // Node passes `--watch` on in the second variable.
  const { NODE_OPTIONS, WATCH_REPORT_DEPENDENCIES, ...env } = inherited;

  // A data URL would make the thread's start a third slower on Node, and three times as slow on Deno.
  const code = workerCode?.[path];
  const worker = new (workerThreads().Worker)(code ?? urlOf(path), {
    eval: code !== undefined,
    execArgv: [],
    env,
  });
  worker.on("message", onData);
  worker.on("error", (error) => events.emit("error", error));
  worker.on("exit", (code) => events.emit("exit", code));
  return worker;
}

/**
 * Called in a thread of `startWorker`, before its first `await`. Subscribes to the parent's messages, and
 * returns the function that sends one.
 */
export function connectToParent<Incoming, Outgoing>(
  onMessage: (message: Incoming) => void,
): (message: Outgoing) => void {
  const onData = ownMessages(onMessage);
  if (isBun) {
    web.addEventListener("message", ({ data }) => onData(data));
    return (message) => web.postMessage(envelopeOf(message));
  }

  const port = workerThreads().parentPort!;
  port.on("message", onData);
  return (message) => port.postMessage(envelopeOf(message));
}

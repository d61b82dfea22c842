/**
 * Another client, in a process of its own. Between the IPC messages "start" and "stop", it makes serializable
 * and linearizable gets on a connection each, and samples the server's memory. It acknowledges "start", and
 * responds to "stop" with a `Sample`.
 *
 * A get's *stall* is the CPU time that the server's main thread uses during it. A get does not wait for the
 * other threads, and a busy host does not add to that time.
 */
import { on } from "node:events";
import { readFileSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { bytes, Fixture } from "./fixture.ts";
import { mainThreadCpuMs, runQueueMs } from "./scheduler-times.ts";

export interface Sample {
  /** The longest stall of each kind of get. */
  serializableMs: number;
  linearizableMs: number;
  /** The peaks. */
  residentMiB: number;
  anonymousMiB: number;
  /** The first error of a get, other than that of a token which a case has invalidated. */
  error?: string;
}

const memoryIntervalMs = 5;
const pid = Number(process.argv[2]);
const url = process.argv[3]!;
const pauseMs = Number(process.argv[4]);

/** The server may work on other requests while this process waits for a CPU, which stalls no get. */
const stallClockMs = () => mainThreadCpuMs(pid) - runQueueMs(process.pid);

class Reader {
  readonly #client = new Fixture(url);
  readonly #request: object;

  constructor(serializable: boolean) {
    this.#request = { key: bytes("probe"), serializable };
  }

  /** Resolves to the stall in ms. */
  async get(sample: Sample): Promise<number> {
    const startMs = stallClockMs();
    try {
      await this.#client.call("KV/Range", this.#request);
    } catch (cause) {
      const { message } = cause as Error;
      const isLoggedOut = /invalid auth token|user name is empty/.test(message);
      // The login fails if a case has disabled authentication meanwhile. The next get then needs none.
      if (isLoggedOut) await this.#client.logIn().catch(() => {});
      else sample.error ??= message;
    }
    return Math.round(stallClockMs() - startMs);
  }
}

const readers = { serializableMs: new Reader(true), linearizableMs: new Reader(false) };

function sampleMemory(sample: Sample): void {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  const mebibytesOf = (field: RegExp) => Math.round(Number(field.exec(status)?.[1] ?? 0) / 1024);
  sample.residentMiB = Math.max(sample.residentMiB, mebibytesOf(/VmRSS:\s+(\d+)/));
  sample.anonymousMiB = Math.max(sample.anonymousMiB, mebibytesOf(/RssAnon:\s+(\d+)/));
}

/** The last get starts after the stop, so it also meets work that a call has left behind. */
async function readUntil(stop: AbortSignal, kind: keyof typeof readers, sample: Sample): Promise<void> {
  for (;;) {
    const isLast = stop.aborted;
    const stallMs = await readers[kind].get(sample);
    sample[kind] = Math.max(sample[kind], stallMs);
    if (isLast) return;
    await delay(pauseMs);
  }
}

async function measureUntil(stop: AbortSignal): Promise<Sample> {
  const sample: Sample = { serializableMs: 0, linearizableMs: 0, residentMiB: 0, anonymousMiB: 0 };
  // These wait for the writes that have prepared the case, and do not count.
  await Promise.all(Object.values(readers).map((reader) => reader.get(sample)));
  process.send!("started");

  const timer = setInterval(sampleMemory, memoryIntervalMs, sample);
  await Promise.all([readUntil(stop, "serializableMs", sample), readUntil(stop, "linearizableMs", sample)]);
  clearInterval(timer);
  sampleMemory(sample);
  return sample;
}

process.on("disconnect", () => process.exit());
process.on("uncaughtException", (error: NodeJS.ErrnoException) => {
  // The suite reports that the server has exited.
  const isServerGone = error.code === "ENOENT" || error.code === "ESRCH";
  if (!isServerGone) console.error(error);
  process.exit(1);
});

let measurement = new AbortController();
for await (const [message] of on(process, "message")) {
  if (message === "stop") {
    measurement.abort();
  } else {
    measurement = new AbortController();
    measureUntil(measurement.signal).then((sample) => process.send!(sample));
  }
}

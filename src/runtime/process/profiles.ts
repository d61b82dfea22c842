/** CPU and heap profiles from the JavaScript runtime. Loaded on demand. */
import { Session } from "node:inspector";
import { getHeapSnapshot } from "node:v8";
import { redactHeapSnapshot } from "./redact-heap-snapshot.ts";

const samplingMicros = 1_000;

let isProfiling = false;

/** A process can record only one CPU profile at a time. */
class ProfileInUseError extends Error {
  constructor() {
    super("Could not enable CPU profiling: cpu profiling already in use");
    this.name = "ProfileInUseError";
  }
}

/**
 * Records a `.cpuprofile` for `durationMs`. If `signal` aborts, returns the samples collected so far.
 * @throws ProfileInUseError if another profile is being recorded.
 */
export async function cpuProfile(durationMs: number, signal: AbortSignal): Promise<string> {
  if (isProfiling) throw new ProfileInUseError();
  isProfiling = true;
  const session = new Session();
  session.connect();
  try {
    await post(session, "Profiler.enable");
    await post(session, "Profiler.setSamplingInterval", { interval: samplingMicros });
    await post(session, "Profiler.start");
    await wait(durationMs, signal);
    const { profile } = (await post(session, "Profiler.stop")) as { profile: unknown };
    return JSON.stringify(profile);
  } finally {
    session.disconnect();
    isProfiling = false;
  }
}

/** Returns a `.heapsnapshot` with string contents redacted. The process pauses while it is taken. */
export function heapSnapshot(): ReadableStream<Uint8Array> {
  return new ReadableStream({
    async start(controller) {
      const chunks: Buffer[] = [];
      for await (const chunk of getHeapSnapshot()) chunks.push(Buffer.from(chunk));
      for (const chunk of redactHeapSnapshot(Buffer.concat(chunks.splice(0)))) controller.enqueue(chunk);
      controller.close();
    },
  });
}

function post(session: Session, method: string, parameters: object = {}): Promise<unknown> {
  return new Promise((resolve, reject) => {
    session.post(method, parameters, (error, result) => (error ? reject(error) : resolve(result)));
  });
}

function wait(durationMs: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = () => {
      clearTimeout(timer);
      signal.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, durationMs);
    signal.addEventListener("abort", end);
    if (signal.aborted) end();
  });
}

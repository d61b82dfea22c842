/** Runs h2load, which repeatedly sends the same gRPC request over HTTP/2, and parses its report. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { mustExec } from "../test/framework/exec.ts";

export interface H2loadOptions {
  readonly url: string;
  /** The method path, such as `/etcdserverpb.KV/Put`. */
  readonly path: string;
  /** The request message, without the gRPC length prefix. */
  readonly message: Uint8Array;
  readonly requests: number;
  readonly connections: number;
  /** Concurrent requests per connection. */
  readonly streams: number;
  /** Directory for the file that holds the request body. */
  readonly dir: string;
}

export interface H2loadResult {
  readonly perSecond: number;
  /** Total bytes received in DATA frames. */
  readonly dataBytes: number;
}

export interface H2loadForOptions extends Omit<H2loadOptions, "requests"> {
  readonly seconds: number;
}

/** Runs h2load for a fixed duration instead of a fixed number of requests. */
export async function h2loadFor(options: H2loadForOptions): Promise<{ readonly perSecond: number }> {
  const body = join(options.dir, "body");
  writeFileSync(body, grpcFrame(options.message));
  const { stdout } = await mustExec(
    "h2load",
    [
      ["-D", options.seconds, "-c", options.connections, "-m", options.streams, "-d", body],
      ["-H", "content-type:application/grpc", "-H", "te:trailers"],
      options.url + options.path,
    ]
      .flat()
      .map(String),
    { timeoutMs: 600_000 },
  );
  const rate = /finished in [\d.]+\w+, ([\d.]+) req\/s/.exec(stdout);
  const counts = /requests: .* (\d+) succeeded, (\d+) failed/.exec(stdout);
  if (!rate || !counts) throw new Error(`cannot parse h2load output:\n${stdout}`);
  if (Number(counts[2]) !== 0) throw new Error(`h2load reported failed requests:\n${stdout}`);
  return { perSecond: Number(rate[1]) };
}

/**
 * h2load checks only the HTTP status, not the gRPC status, so the caller must verify that the requests
 * succeeded.
 */
export async function h2load(options: H2loadOptions): Promise<H2loadResult> {
  const body = join(options.dir, "body");
  writeFileSync(body, grpcFrame(options.message));
  const { stdout } = await mustExec(
    "h2load",
    [
      ["-n", options.requests, "-c", options.connections, "-m", options.streams, "-d", body],
      ["-H", "content-type:application/grpc", "-H", "te:trailers"],
      options.url + options.path,
    ]
      .flat()
      .map(String),
    { timeoutMs: 600_000 },
  );
  return parseH2load(stdout, options.requests);
}

export function parseH2load(output: string, requests: number): H2loadResult {
  const rate = /finished in [\d.]+\w+, ([\d.]+) req\/s/.exec(output);
  const counts = /requests: (\d+) total, \d+ started, (\d+) done, (\d+) succeeded, (\d+) failed/.exec(output);
  const data = /traffic: .* \(\d+\) total, .* headers .*, \S+ \((\d+)\) data/.exec(output);
  if (!rate || !counts || !data) throw new Error(`cannot parse h2load output:\n${output}`);
  const [succeeded, failed] = [Number(counts[3]), Number(counts[4])];
  if (succeeded !== requests || failed !== 0) throw new Error(`h2load reported failed requests:\n${output}`);
  return { perSecond: Number(rate[1]), dataBytes: Number(data[1]) };
}

/** Frames a message for gRPC: compression flag (0), 4-byte length, payload. */
export function grpcFrame(message: Uint8Array): Uint8Array {
  const frame = new Uint8Array(5 + message.length);
  new DataView(frame.buffer).setUint32(1, message.length);
  frame.set(message, 5);
  return frame;
}

/** A client that reads a snapshot so slowly that the member must keep the call open. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:http2";
import { methods } from "../fixture.ts";

/** The client reads one chunk per interval, of at most HTTP/2's default window of 64 KiB. */
const intervalMs = 250;
/** The prefix of an empty message. */
const emptyRequest = Buffer.alloc(5);

/**
 * Runs `work` while a snapshot is being sent, and then reads the rest at full speed.
 * @throws Error if the snapshot fails, is smaller than `bytesMin`, or was complete before `work`.
 */
export async function duringSlowSnapshot(
  url: string,
  bytesMin: number,
  work: () => Promise<void>,
): Promise<void> {
  const session = connect(url);
  // The stream reports the errors of its session.
  session.on("error", () => {});
  const stream = session.request({
    ":method": "POST",
    ":path": methods.get("Maintenance/Snapshot")!.path,
    "content-type": "application/grpc",
    te: "trailers",
  });
  stream.end(emptyRequest);

  const status: Record<string, unknown> = {};
  stream.on("response", (headers) => Object.assign(status, headers));
  stream.on("trailers", (headers) => Object.assign(status, headers));
  stream.on("error", ({ message }) => Object.assign(status, { "grpc-message": message }));
  const closed = new Promise((resolve) => stream.once("close", resolve));

  let isSlow = true;
  let receivedBytes = 0;
  stream.on("data", (chunk: Buffer) => {
    receivedBytes += chunk.length;
    if (isSlow) stream.pause();
  });
  const timer = setInterval(() => stream.resume(), intervalMs);

  try {
    await Promise.race([once(stream, "data"), closed]);
    await work();
    assert.notEqual(status["grpc-status"], "0", "the snapshot was complete before the calls beside it");

    isSlow = false;
    await closed;
    assert.equal(status["grpc-status"], "0", `the snapshot has failed: ${status["grpc-message"]}`);
    assert.ok(receivedBytes >= bytesMin, `expected a snapshot of ${bytesMin} bytes, got ${receivedBytes}`);
  } finally {
    clearInterval(timer);
    session.destroy();
  }
}

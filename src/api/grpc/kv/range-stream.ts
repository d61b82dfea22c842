/**
 * KV.RangeStream: streams a range in chunks. Only one chunk is buffered: the next is read once the previous
 * one is sent.
 *
 * The final chunk contains the last rows and is the only one with the header, `more` and the count. Clients
 * depend on this: one that has received as many rows as it requested stops reading, and still needs their
 * revision.
 */

import type { RangeRequest } from "../../../codec/kv.ts";
import { decodeRangeRequest, encodeRangeStreamEnd, encodeRangeStreamRows } from "../../../codec/range.ts";
import type { Revision } from "../../../lib/ids.ts";
import { heldResponseBytesMax } from "../../../server/server-options.ts";
import type { Caller } from "../../../state/auth/caller.ts";
import { checkRange } from "../../../state/auth/permission.ts";
import { checkRangeStream } from "../../../state/mvcc/check/check-request.ts";
import { isKeyOrdered } from "../../../state/mvcc/read/range.ts";
import { runRead } from "../../../transport/admission/backpressure.ts";
import { ReadReservation } from "../../../transport/admission/read-reservation.ts";
import type { GrpcCall, SingleRequestHandler } from "../../../transport/grpc.ts";
import { withCaller } from "../caller.ts";
import { serverStreaming, statusOf } from "../handler.ts";
import { keepAuthorized } from "../keep-authorized.ts";
import type { RpcMethod } from "../method.ts";
import type { ServerView } from "../server-view.ts";

/** Return value of an aborted read. */
const abortedResult = { count: 0, more: false, revision: 0 as Revision };
const noRows = new Uint8Array(0);
const batchRows = 1024;
const batchBytes = 256 * 1024;

/** After a large value, the next batch and its message wait for memory. */
const neededAfter = ({ length }: Uint8Array): number => (length > 2 * batchBytes ? 2 * length : 0);

export const rangeStreamMethod: RpcMethod = {
  path: "/etcdserverpb.KV/RangeStream",
  access: "in the handler",
  // An etcd learner rejects linearizable requests. Clients retry unary calls on another member but not
  // streams, so a Kubernetes 1.37 API server passed the error on to its own clients.
  learnerServes: "all",
  handler: rangeStreamHandler,
};

function rangeStreamHandler(server: ServerView): SingleRequestHandler {
  return serverStreaming((call, message) => {
    const request = decodeRangeRequest(message);
    checkRangeStream(request);
    const start = () =>
      withCaller(server, call, (caller) => {
        const check = (current: Caller | undefined) =>
          checkRange(server.auth.state, current, request.key, request.rangeEnd);
        check(caller);
        streamRows(server, call, request, keepAuthorized(server, call, caller, check));
      });
    if (request.serializable) server.catchUpTo(request.revision, start);
    else server.linearizable(start, (error) => call.fail(error));
  });
}

function streamRows(server: ServerView, call: GrpcCall, request: RangeRequest, release: () => void): void {
  const readMs = server.readTimes.now();
  const reservation = new ReadReservation(call, request.key.length + request.rangeEnd.length);
  // Only a sort buffers rows. Those that a stream holds while its client does not read must not block other
  // reads.
  const meter = isKeyOrdered(request) ? undefined : (bytes: number) => reservation.add(bytes);
  const heldBytesMax = heldResponseBytesMax(server.settings);
  const batches = server.store.rangeBatches(
    request,
    { rows: batchRows, bytes: batchBytes, meter, heldBytesMax },
    true,
  );
  /** Rows that are held back because they may belong to the final chunk. */
  let waiting: Uint8Array = noRows;
  /** Reads and sends until the stream applies backpressure. Returns true when the range is complete. */
  function* pump(): Generator<undefined, boolean, undefined> {
    for (;;) {
      const batch = batches.next();
      if (batch.done) {
        release();
        server.readTimes.rangeStream(readMs);
        // The read may have started later than the call, so the header uses the revision that was read.
        const header = server.headerAt(batch.value.revision);
        call.write(encodeRangeStreamEnd(header, waiting, batch.value));
        return true;
      }
      if (batch.value) {
        const rows = waiting;
        waiting = batch.value.bytes;
        reservation.neededBytes = neededAfter(waiting);
        if (rows.length > 0 && !call.write(encodeRangeStreamRows(rows))) return false;
      }
      yield undefined;
    }
  }
  let running = false;
  const run = () => {
    if (running) return;
    running = true;
    runRead(server, {
      call,
      reservation,
      steps: pump(),
      done: (ended) => {
        running = false;
        if (ended) call.end();
        return !ended;
      },
      failed: (error) => call.fail(statusOf(error)),
    });
  };
  call.onDrain(run);
  call.onCancel(() => batches.return(abortedResult));
  run();
}

/** Incomplete JSON, Connect and gRPC-web requests count against the request budget. */

import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { eventually } from "../../lib/testing/eventually.ts";
import { Admission } from "../../transport/admission/admission.ts";
import { MessageCharge } from "../../transport/admission/request-budget.ts";
import { noConnection } from "../../transport/testing/no-connection.ts";
import { grpcMessage } from "../../transport/testing/raw-client.ts";
import { callHandler } from "../../transport/testing/standard-fetch.ts";
import { createHttpHandler } from "./app.ts";
import { startTestApp, type TestApp, testHttpOptions } from "./testing/test-app.ts";

const valueBytes = 2 ** 18;
/** A PutRequest for the key "k". */
const put = Buffer.concat([Buffer.of(0x0a, 1, 0x6b, 0x12, 0x80, 0x80, 0x10), Buffer.alloc(valueBytes)]);
const json = Buffer.from(JSON.stringify({ key: "aw==", value: "A".repeat(valueBytes) }));
const protocols = [
  ["JSON", "/v3/kv/put", "application/json", json],
  ["Connect", "/etcdserverpb.KV/Put", "application/proto", put],
  ["gRPC-web", "/etcdserverpb.KV/Put", "application/grpc-web+proto", grpcMessage(put)],
] as const;

/** A budget of 1 MiB whose reservations are all taken by a write that waits to be proposed. */
function fullBudget() {
  const admission = new Admission({ requestBytes: 2 ** 20 });
  const account = admission.open(noConnection, false);
  account.waitingRequests = 1;
  return { admission, budget: admission.requests, other: MessageCharge.forHandler(account, 2 ** 19, false)! };
}

describe("a large request body", () => {
  let app: TestApp;
  before(async () => {
    app = await startTestApp();
  });
  after(() => app?.stop());

  for (const [name, path, type, bytes] of protocols) {
    it(`is not read until it has a reservation: ${name}`, async () => {
      const { admission, budget, other } = fullBudget();
      const account = admission.open(noConnection, false);
      let sentBytes = 0;
      const body = new ReadableStream<Uint8Array>({
        pull(controller) {
          if (sentBytes >= bytes.length) controller.close();
          else controller.enqueue(bytes.subarray(sentBytes, sentBytes + 10_000));
          sentBytes += 10_000;
        },
      });
      const init = { method: "POST", headers: { "content-type": type }, body, duplex: "half" };
      const request = new Request(`http://localhost${path}`, init as RequestInit);
      const handler = createHttpHandler(testHttpOptions(app.routes));
      const responding = callHandler(handler, request, { address: "", secure: false, account });
      await eventually("the request to wait", () => account.next !== undefined);
      assert.ok(sentBytes < valueBytes / 2, `${sentBytes} bytes`);
      other.release();
      const response = await responding;
      assert.equal(response.status, 200);
      assert.doesNotMatch(await response.text(), /grpc-status: [^0]/);
      await eventually("the budget to be free", () => budget.usedBytes === 0);
    });
  }

  it("is rejected once the first reads of waiting bodies fill their share of the budget", async () => {
    const { admission, budget } = fullBudget();
    const handler = createHttpHandler(testHttpOptions(app.routes));
    const bodies: ReadableStreamDefaultController<Uint8Array>[] = [];
    const statuses: number[] = [];
    for (let count = 0; count < 10; count++) {
      const body = new ReadableStream<Uint8Array>({ start: (controller) => void bodies.push(controller) });
      bodies[count]!.enqueue(json.subarray(0, 100_000));
      const init = { method: "POST", body, duplex: "half" };
      const peer = { address: "", secure: false, account: admission.open(noConnection, false) };
      const response = callHandler(
        handler,
        new Request("http://localhost/v3/kv/put", init as RequestInit),
        peer,
      );
      void Promise.resolve(response).then(({ status }) => statuses.push(status));
    }
    await eventually("three to be rejected", () => statuses.length === 3);
    assert.deepEqual(new Set(statuses), new Set([429]));
    assert.equal(Math.floor(budget.heldBytes / 100_000), 7);
    for (const body of bodies) body.error(new Error("the client left"));
  });
});

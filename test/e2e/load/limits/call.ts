import assert from "node:assert/strict";
import type { Case } from "./cases.ts";
import { type Fixture, methods } from "./fixture.ts";
import type { Protocol } from "./protocols.ts";

export const methodNameOf = ({ name }: Case): string => name.split(" ")[0]!;

/** Prepares the server for a case. Resolves with the request of call number `call`. */
export const prepareRequest = async (testCase: Case, fixture: Fixture, call: number): Promise<object> =>
  (await testCase.request?.(fixture, call)) ?? {};

/** Returns a function that sends a prepared request and checks its outcome. */
export function callOf(
  testCase: Case,
  protocol: Protocol,
  fixture: Fixture,
  request: object,
): () => Promise<void> {
  const { bytesMin = 1, error, isEndless } = testCase;
  const method = methods.get(methodNameOf(testCase))!;
  const cancelAfterBytes = isEndless ? bytesMin : Number.POSITIVE_INFINITY;

  return async () => {
    const call = protocol.call({ url: fixture.url, token: fixture.token, method, request, cancelAfterBytes });
    if (error) await assert.rejects(call, ({ message }: Error) => error.test(message.replaceAll("%20", " ")));
    else assert.ok((await call) >= bytesMin, `expected ${bytesMin} response bytes, got ${await call}`);
  };
}

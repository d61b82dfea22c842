/** Turns a case into a call that checks its own outcome. */
import assert from "node:assert/strict";
import type { Case } from "./cases.ts";
import { type Fixture, methods } from "./fixture.ts";
import type { Protocol } from "./protocols.ts";

export const methodNameOf = ({ name }: Case): string => name.split(" ")[0]!;

export const isServedBy = (protocol: Protocol, testCase: Case): boolean =>
  protocol.serves(methods.get(methodNameOf(testCase))!);

/** Whether a member has rejected a call because it is short of memory. */
export const isOverloaded = ({ message }: Error): boolean =>
  message.replaceAll("%20", " ").includes("etcdserver: too many requests");

/** Prepares the server for a case. Resolves with the request of call number `call`. */
export const prepareRequest = async (testCase: Case, fixture: Fixture, call: number): Promise<object> =>
  (await testCase.request?.(fixture, call)) ?? {};

/**
 * Returns a function that sends a prepared request and checks its outcome. By default, the request goes to
 * the fixture's member, and is padded to the maximum size.
 */
export function callOf(
  testCase: Case,
  protocol: Protocol,
  fixture: Fixture,
  request: object,
  { url = fixture.url, isPadded = true } = {},
): () => Promise<void> {
  const { bytesMin: bound = 1, error, isEndless, repeats = 1 } = testCase;
  const bytesMin = typeof bound === "function" ? bound(fixture.size) : bound;
  const method = methods.get(methodNameOf(testCase))!;
  const cancelAfterBytes = isEndless ? bytesMin : Number.POSITIVE_INFINITY;

  const send = async () => {
    const call = protocol.call({ url, token: fixture.token, method, request, isPadded, cancelAfterBytes });
    if (error) await assert.rejects(call, ({ message }: Error) => error.test(message.replaceAll("%20", " ")));
    else assert.ok((await call) >= bytesMin, `expected ${bytesMin} response bytes, got ${await call}`);
  };

  return async () => {
    for (let sent = 0; sent < repeats; sent++) await send();
  };
}

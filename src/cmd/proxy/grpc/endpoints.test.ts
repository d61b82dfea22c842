import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Client } from "../../../client/client.ts";
import { createLogger } from "../../../lib/logger.ts";
import { keepInSync } from "./endpoints.ts";

const timeoutMs = 60_000;

/**
 * Syncs once for each list of `memberUrls`. Returns the final endpoints, and the messages and endpoints that
 * were logged.
 */
async function sync(given: readonly string[], memberUrls: readonly string[][]) {
  let requests = 0;
  let endpoints: readonly string[] = given;
  const client = {
    unary: async () => {
      const clientURLs = memberUrls[Math.min(requests++, memberUrls.length - 1)];
      return { members: [{ isLearner: false, clientURLs }] };
    },
    channel: {
      get endpoints() {
        return endpoints;
      },
      setEndpoints(urls: readonly string[]) {
        endpoints = urls;
      },
    },
  } as unknown as Client;
  const lines: Record<string, unknown>[] = [];
  const sink = { write: (line: string) => void lines.push(JSON.parse(line)) };
  const end = keepInSync(client, { endpoints: given }, 1, createLogger({ sink, wallMs: () => 0 }));
  const endMs = performance.now() + timeoutMs;
  while (requests <= memberUrls.length && performance.now() < endMs) {
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
  end();

  return { endpoints, logged: lines.map(({ msg, endpoints: urls }) => [msg, urls]) };
}

describe("endpoint auto sync", () => {
  it("logs the endpoints only when they change", async () => {
    const [a, b] = ["http://a:1", "http://b:1"];
    const { logged } = await sync([a], [[a], [a], [b, a], [a, b]]);
    assert.deepEqual(logged, [["updated endpoints", [b, a]]]);
  });

  it("never gives up TLS, and warns once", async () => {
    const plain = ["http://b:1", "b:1", "unix:///b"];
    const { endpoints, logged } = await sync(["https://a:1"], [plain]);
    assert.deepEqual([endpoints, logged.length], [["https://a:1"], 1]);
    assert.deepEqual((await sync(["https://a:1"], [[...plain, "https://b:2"]])).endpoints, ["https://b:2"]);
    assert.deepEqual((await sync(["https://a:1", "http://b:1"], [plain])).endpoints, ["http://b:1"]);
  });
});

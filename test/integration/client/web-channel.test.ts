import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { startTestApp, type TestApp } from "../../../src/api/http/testing/test-app.ts";
import { watch } from "../../../src/client/methods/watch.ts";
import { WatchSocket } from "../../../src/client/web/watch-socket.ts";
import { WebChannel } from "../../../src/client/web/web-channel.ts";
import { encode } from "../../../src/codec/messages.ts";

const { fetch: originalFetch, WebSocket: originalSocket } = globalThis;
let app: TestApp;
let channel: WebChannel;
let handshakes = 0;
let latestSocket: IgnoredSocket;

/** A WebSocket to a server that never responds to the handshake. */
class IgnoredSocket {
  onopen?: () => void;

  constructor() {
    handshakes++;
    latestSocket = this;
  }

  close(): void {}
}

/** Removes the path prefix, as an application that mounts the server does. */
const mountedFetch = (url: string, init: RequestInit) => originalFetch(url.replace("/etcd/", "/"), init);

before(async () => {
  app = await startTestApp();
  Object.assign(globalThis, { WebSocket: IgnoredSocket, fetch: mountedFetch });
  channel = new WebChannel([`${app.url}/etcd`]);
});
after(async () => {
  channel?.close();
  Object.assign(globalThis, { fetch: originalFetch, WebSocket: originalSocket });
  await app?.stop();
});

/** Opens a Watch stream, and closes it after the first response. */
async function createWatch(): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  const onMessage = () => {
    resolve();
    return true;
  };
  const call = await channel.open(watch.path, { onMessage, onEnd: reject });
  call.send(encode(watch.request, { create_request: { key: Uint8Array.of(1) } }));
  await promise;
  call.cancel();
}

it("uses gRPC-web after an ignored handshake, until the endpoint fails", { timeout: 30_000 }, async () => {
  await createWatch();
  await createWatch();
  assert.equal(handshakes, 1);

  Object.assign(globalThis, { fetch: () => Promise.reject(new Error("offline")) });
  await assert.rejects(createWatch(), /offline/);
  Object.assign(globalThis, { fetch: mountedFetch });
  await createWatch();
  assert.equal(handshakes, 2);
});

it("waits for a slow handshake with a member's own port", { timeout: 30_000 }, async () => {
  const open = (url: string) =>
    WatchSocket.open({
      url,
      path: watch.path,
      timeoutMs: undefined,
      headers: [],
      signal: new AbortController().signal,
    });
  const direct = open(app.url);
  const socket = latestSocket;

  // This handshake starts later, so it cannot time out first.
  assert.equal(await open(`${app.url}/etcd`), undefined);
  socket.onopen!();
  assert.ok(await direct);
});

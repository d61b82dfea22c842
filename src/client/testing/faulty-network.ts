/** A scripted server and a TCP proxy, with which tests make a client's calls fail. */
import { once } from "node:events";
import { type AddressInfo, createConnection, createServer, type Socket } from "node:net";
import type { GrpcCall, GrpcHandler } from "../../transport/grpc.ts";
import { TestServer } from "../../transport/testing/test-server.ts";

export type OnMessage = (call: GrpcCall, message: Uint8Array) => void;

/** A server that responds to `connect` and has one handler for each of `methods`, such as "KV/Put". */
export async function scripted(methods: Readonly<Record<string, OnMessage>>) {
  const all: typeof methods = { "Cluster/MemberList": (call) => call.respond(new Uint8Array(0)), ...methods };
  const routes = Object.entries(all).map(([name, onMessage]): [string, GrpcHandler] => [
    `/etcdserverpb.${name}`,
    /Watch|KeepAlive/.test(name)
      ? {
          kind: "stream",
          open: (call) => ({ onMessage: (message) => onMessage(call, message), onHalfClose() {} }),
        }
      : { kind: "single", onRequest: onMessage },
  ]);
  const server = await TestServer.start({ routes: new Map(routes) });
  return {
    url: `http://127.0.0.1:${server.port}`,
    [Symbol.asyncDispose]: () => server.stop().then(() => {}),
  };
}

/** A TCP proxy. `filter` sees each chunk with its direction, and drops it by returning false. */
export async function proxyTo(url: string) {
  const sockets = new Set<Socket>();
  const server = createServer((client) => {
    const upstream = createConnection(Number(new URL(proxy.target).port), "127.0.0.1");
    for (const [from, to] of [
      [client, upstream],
      [upstream, client],
    ] as const) {
      sockets.add(from.setNoDelay());
      from.on("data", (chunk: Buffer) => proxy.filter(chunk, from === client, to) && to.write(chunk));
      from.on("error", () => {}).on("close", () => to.destroy());
    }
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const proxy = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    target: url,
    filter: (_chunk: Buffer, _isRequest: boolean, _to: Socket): boolean => true,
    disconnect(): void {
      for (const socket of sockets) socket.destroy();
    },
    /** Closes the connection after forwarding `count` more bytes of responses. */
    truncateAfter(count: number): void {
      proxy.filter = (chunk, isRequest, to) => {
        if (isRequest) return true;
        if (chunk.length > count) {
          to.end(chunk.subarray(0, count));
          proxy.filter = (_chunk, _isRequest, other) => other !== to;
          return false;
        }
        count -= chunk.length;
        return true;
      };
    },
    /**
     * Forwards the next request that contains `text`, and calls `action` instead of forwarding its response.
     */
    afterRequest(text: string, action: () => void): void {
      let isSent = false;
      proxy.filter = (chunk, isRequest) => {
        isSent ||= isRequest && chunk.includes(text);
        if (isRequest || !isSent || !chunk.includes(text)) return true;
        proxy.filter = () => true;
        action();
        return false;
      };
    },
    [Symbol.dispose](): void {
      proxy.disconnect();
      server.close();
    },
  };
  return proxy;
}

import assert from "node:assert/strict";
import { once } from "node:events";
import { describe, it, type TestContext } from "node:test";
import { parseEtcdUrl } from "../../lib/etcd-url.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import {
  backlogOf,
  canReadSockets,
  expectedBacklog,
  expectedKeepAlive,
  keepAliveOf,
} from "../../runtime/testing/socket-options.ts";
import { dial } from "../http1/client/dial.ts";
import { testCertificates } from "../testing/certificates.ts";
import { CoarseTimers } from "../timers/coarse-timers.ts";
import { parseListenUrl } from "./listen-url.ts";
import { Listener } from "./listener.ts";

/** Opens a port that greets each HTTP/1.1 client and keeps its connection open. */
async function listen(t: TestContext, scheme: string): Promise<number> {
  const listener = await Listener.open({
    addresses: [parseListenUrl(`${scheme}://127.0.0.1:0`)],
    tls: testCertificates.server1,
    sink: {
      onHttp1: (socket) => {
        t.after(() => void socket.destroy());
        socket.write("hello");
      },
      onHttp2: (socket) => socket.destroy(),
      onTlsError: () => {},
    },
    timers: new CoarseTimers(),
  });
  t.after(() => listener.close());
  return listener.port!;
}

describe("the TCP options of a port", { skip: !canReadSockets && "needs Linux and Perl" }, () => {
  for (const scheme of ["http", "https"]) {
    it(`include keepalive at both ends of a peer's ${scheme} connection`, async (t) => {
      const port = await listen(t, scheme);
      const socket = await dial(parseEtcdUrl(`${scheme}://127.0.0.1:${port}`), {
        clock: systemClock,
        timeoutMs: 60_000,
        tls: { clientOptions: () => ({ ca: testCertificates.authority }) },
      });
      t.after(() => void socket.destroy());
      socket.write("GET / HTTP/1.1\r\n\r\n");
      await once(socket.resume(), "data");

      assert.deepEqual(keepAliveOf({ localPort: port }), expectedKeepAlive(30));
      assert.deepEqual(keepAliveOf({ remotePort: port }), expectedKeepAlive(30));
    });
  }

  it("include the longest accept queue that the kernel allows", async (t) => {
    assert.equal(backlogOf(await listen(t, "http")), expectedBacklog());
  });
});

/**
 * Measures TLS overhead by sending the same requests in plaintext and over TLS to the same port of one
 * server.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { TestCa } from "../src/transport/testing/test-ca.ts";
import { freePort } from "../test/support/ports.ts";
import { type Context, orderForRound, withServer } from "./context.ts";
import { requestsPerSecond } from "./throughput.ts";

const load = { connections: 10, streams: 100 };
const requests = { puts: 60_000, ranges: 100_000 };
/** Each connection performs one handshake and one request. */
const shortConnections = 400;

export async function tls(context: Context): Promise<void> {
  const ca = await TestCa.create();
  const { cert, key } = await ca.issue({ dns: ["localhost"], ips: ["127.0.0.1"] });
  const certFile = join(context.dir, "bench.crt");
  const keyFile = join(context.dir, "bench.key");
  writeFileSync(certFile, cert);
  writeFileSync(keyFile, key);
  for (let round = 0; round < context.rounds; round++) {
    for (const subject of orderForRound(context, round)) {
      const port = await freePort();
      const secure = `https://127.0.0.1:${port}`;
      const flags = [
        `--cert-file=${certFile}`,
        `--key-file=${keyFile}`,
        `--listen-client-urls=http://127.0.0.1:${port},${secure}`,
      ];
      const add = (title: string, unit: string, value: number, digits = 0) =>
        context.results.add({ title, unit, digits }, subject.name, value);
      await withServer(
        context,
        subject,
        async (server, dir) => {
          for (const kind of ["puts", "ranges"] as const) {
            const count = Math.max(1_000, Math.round(requests[kind] * context.scale));
            const run = requestsPerSecond[kind];
            await run(server, dir, 1_000, load);
            const plain = await run(server, dir, count, load);
            const overTls = await run(server, dir, count, load, { url: secure });
            add(`${kind} over TLS, 10 x 100`, "1/s", overTls);
            add(`${kind}, TLS relative to plaintext`, "times", overTls / plain, 2);
          }
          const short = { connections: shortConnections, streams: 1 };
          const rate = await requestsPerSecond.ranges(server, dir, shortConnections, short, {
            url: secure,
          });
          add("new TLS connections, one range each", "1/s", rate);
        },
        flags,
        port,
      );
    }
  }
}

/** Test fixture: an in-memory server, a proxy in front of it, and a client for each. */
import { Client } from "../../../src/client/client.ts";
import { parseArgv } from "../../../src/cmd/flags/flags.ts";
import { type RunningProxy, startProxy } from "../../../src/cmd/proxy/grpc/proxy-server.ts";
import { proxyFlags } from "../../../src/cmd/proxy/grpc/settings.ts";
import { Etcd } from "../../../src/embed/etcd.ts";
import { silentLogger } from "../../../src/lib/testing/silent-logger.ts";

export interface ProxyFixture {
  readonly etcd: Etcd;
  readonly proxy: RunningProxy;
  /** Connected to the proxy. */
  readonly client: Client;
  /** Connected directly to the server. */
  readonly direct: Client;
  /** Opens another client of the proxy, which is closed after the test. */
  another(options?: Partial<ConstructorParameters<typeof Client>[0]>): Promise<Client>;
  /** Returns the value of a server metric. */
  serverMetric(name: string): number;
  /** Sends a GET request to the proxy. */
  get(path: string): Promise<{ readonly status: number; readonly text: string }>;
}

const address = "127.0.0.1:0";

export function proxyFlagsFrom(args: readonly string[]) {
  return parseArgv([`--listen-addr=${address}`, ...args], proxyFlags).values;
}

export async function withProxy(
  args: readonly string[],
  body: (fixture: ProxyFixture) => Promise<void>,
): Promise<void> {
  const etcd = await Etcd.start({ memory: true });
  const clients: Client[] = [];
  let proxy: RunningProxy | undefined;
  try {
    proxy = await startProxy(proxyFlagsFrom([`--endpoints=${etcd.endpoint}`, ...args]), silentLogger);
    const endpoint = `http://127.0.0.1:${proxy.port}`;
    const another: ProxyFixture["another"] = async (options = {}) => {
      const client = await Client.connect({ endpoints: [endpoint], ...options });
      clients.push(client);
      return client;
    };
    await body({
      etcd,
      proxy,
      client: await another(),
      direct: await another({ endpoints: [etcd.endpoint] }),
      another,
      serverMetric: (name) => metricIn(etcd.metrics(), name),
      get: async (path) => {
        const response = await fetch(`${endpoint}${path}`);
        return { status: response.status, text: await response.text() };
      },
    });
  } finally {
    for (const client of clients) client.close();
    await proxy?.stop(0);
    await etcd.close();
  }
}

export function metricIn(text: string, name: string): number {
  const line = text.split("\n").find((one) => one.startsWith(`${name} `));
  if (line === undefined) throw new Error(`metric ${name} not found`);
  return Number(line.slice(name.length + 1));
}

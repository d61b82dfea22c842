/**
 * Runs etcd and the server under test as single-member clusters. Both advertise the same peer URLs and so get
 * the same IDs, which makes even their response headers byte-for-byte comparable.
 */
import { join } from "node:path";
import { GrpcClient, GrpcError } from "../../framework/grpc-client.ts";
import { freePort } from "../../framework/ports.ts";
import { cleanEnvironment, ServerProcess } from "../../framework/server-process.ts";

/** The result of a call. */
export interface Outcome {
  readonly code: number;
  readonly message: string;
  readonly responses: readonly Uint8Array[];
}

export type Two<T> = readonly [etcd: T, etclite: T];

export interface ComparedServersOptions {
  readonly etcd: string;
  readonly etclite: string;
  readonly dir: string;
}

/** Nothing needs to listen here, because each server is the only member of its cluster. */
const advertised = "http://127.0.0.1:9";
/** Servers that are started with these flags have the same cluster ID, member ID and member list. */
export const sameIdentityFlags = [
  `--initial-advertise-peer-urls=${advertised}`,
  `--initial-cluster=suite=${advertised}`,
  `--advertise-client-urls=${advertised}`,
];
const callTimeoutMs = 20_000;

export class ComparedServers {
  #servers: Two<ServerProcess>;
  clients: Two<GrpcClient>;
  readonly #options: ComparedServersOptions;

  private constructor(options: ComparedServersOptions, servers: Two<ServerProcess>) {
    this.#options = options;
    this.#servers = servers;
    this.clients = connect(servers);
  }

  static async start(options: ComparedServersOptions): Promise<ComparedServers> {
    const etcd = await startOne(options.etcd, join(options.dir, "etcd"));
    const etclite = await startOne(options.etclite, join(options.dir, "etclite"));
    return new ComparedServers(options, [etcd, etclite]);
  }

  /** Restarts both servers on their existing data. */
  async restart(): Promise<void> {
    await this.stop();
    const { etcd, etclite, dir } = this.#options;
    this.#servers = [
      await startOne(etcd, join(dir, "etcd"), this.#servers[0]),
      await startOne(etclite, join(dir, "etclite"), this.#servers[1]),
    ];
    this.clients = connect(this.#servers);
  }

  async stop(): Promise<void> {
    for (const client of this.clients) client.close();
    await Promise.all(this.#servers.map((server) => server.stop()));
  }

  /** Sends the same messages to both servers and returns all responses from each. */
  async send(path: string, messages: readonly Uint8Array[], tokens?: Two<string>): Promise<Two<Outcome>> {
    const [etcd, etclite] = this.clients.map((client, i) => sendToOne(client, path, messages, tokens?.[i]));
    return [await etcd!, await etclite!];
  }

  /** If a server has exited, returns its name and the tail of its log. */
  ended(): string | undefined {
    const [etcd, etclite] = this.#servers;
    if (etcd.exit !== undefined) return `etcd exited\n${etcd.logTail()}`;
    if (etclite.exit !== undefined) return `the server under test exited\n${etclite.logTail()}`;
    return undefined;
  }

  get etcdEnded(): boolean {
    return this.#servers[0].exit !== undefined;
  }
}

async function startOne(binary: string, dir: string, before?: ServerProcess): Promise<ServerProcess> {
  const [clientPort, peerPort] =
    before === undefined ? [await freePort(), await freePort()] : [before.clientPort, before.peerPort];
  return ServerProcess.ready({
    binary,
    dir,
    clientPort,
    peerPort,
    env: cleanEnvironment(),
    flags: [...sameIdentityFlags, "--unsafe-no-fsync", "--bcrypt-cost=4", "--log-level=error"],
  });
}

function connect(servers: Two<ServerProcess>): Two<GrpcClient> {
  return [new GrpcClient(servers[0].url), new GrpcClient(servers[1].url)];
}

async function sendToOne(
  client: GrpcClient,
  path: string,
  messages: readonly Uint8Array[],
  token: string | undefined,
): Promise<Outcome> {
  const responses: Uint8Array[] = [];
  const call = client.call(
    path,
    (response) => responses.push(response),
    token === undefined ? {} : { token },
  );
  const timer = setTimeout(
    () => call.fail(new GrpcError(-1, "timed out waiting for a response")),
    callTimeoutMs,
  );
  try {
    for (const message of messages) call.send(message);
    call.end();
    await call.ended;
    return { code: 0, message: "", responses };
  } catch (error) {
    if (!(error instanceof GrpcError)) throw error;
    return { code: error.code, message: error.message, responses };
  } finally {
    clearTimeout(timer);
  }
}

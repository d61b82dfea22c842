/** Test fixtures: a directory of certificate files and a port that uses them. */
import { mkdtemp, rename, rm, writeFile } from "node:fs/promises";
import { connect, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type ConnectionOptions, connect as connectTls, type TLSSocket } from "node:tls";
import { createLogger } from "../../../lib/logger.ts";
import type { Peer } from "../../grpc.ts";
import { parseListenUrl } from "../../listen/listen-url.ts";
import { Listener } from "../../listen/listener.ts";
import type { Issued } from "../../testing/test-ca.ts";
import { CoarseTimers } from "../../timers/coarse-timers.ts";
import { TlsIdentity } from "../tls-identity.ts";
import { type TlsSettings, withoutTls } from "../tls-settings.ts";
import type { Resolver } from "../verify-address.ts";

export interface LogLine {
  readonly level: string;
  readonly msg: string;
  readonly [field: string]: unknown;
}

export function recordingLogger() {
  const lines: LogLine[] = [];
  const sink = { write: (line: string) => void lines.push(JSON.parse(line)) };
  const logger = createLogger({ sink, wallMs: () => 0, level: "debug" });
  return { lines, logger };
}

export class TlsDir {
  readonly dir: string;

  private constructor(dir: string) {
    this.dir = dir;
  }

  static async create(): Promise<TlsDir> {
    return new TlsDir(await mkdtemp(join(tmpdir(), "tls-")));
  }

  path(name: string): string {
    return join(this.dir, name);
  }

  /** Replaces a file atomically, as certificate managers do. */
  async put(name: string, contents: string | Uint8Array): Promise<string> {
    await writeFile(this.path(`${name}.new`), contents);
    await rename(this.path(`${name}.new`), this.path(name));
    return this.path(name);
  }

  async putPair(name: string, { cert, key }: Issued): Promise<void> {
    await this.put(`${name}.key`, key);
    await this.put(`${name}.crt`, cert);
  }

  remove(): Promise<void> {
    return rm(this.dir, { recursive: true, force: true });
  }

  settings(changes: Partial<TlsSettings> = {}): TlsSettings {
    return {
      ...withoutTls("client"),
      certFile: this.path("server.crt"),
      keyFile: this.path("server.key"),
      ...changes,
    };
  }
}

/** The outcome of a connection attempt. */
export interface Attempt {
  /** The server's response, which includes the client's common name. Undefined if it sent nothing. */
  readonly response: string | undefined;
  readonly error: string | undefined;
  /** The organization in the server's certificate. */
  readonly organization: string | undefined;
  readonly protocol: string | null | undefined;
  /** Session data for resuming on another connection. */
  readonly session: Buffer | undefined;
  readonly isResumed: boolean;
}

/** A port that responds with the client's identity and then closes the connection. */
export class TlsPort {
  readonly identity: TlsIdentity;
  readonly lines: LogLine[];
  readonly port: number;
  readonly #listener: Listener;

  private constructor(identity: TlsIdentity, lines: LogLine[], listener: Listener) {
    this.identity = identity;
    this.lines = lines;
    this.#listener = listener;
    this.port = listener.port!;
  }

  static async open(
    settings: TlsSettings,
    options: {
      readonly resolver?: Resolver;
      readonly timeoutMs?: number;
      readonly undecidedMax?: number;
      /** Keeps connections open. */
      readonly hold?: boolean;
    } = {},
  ): Promise<TlsPort> {
    const { lines, logger } = recordingLogger();
    const identity = await TlsIdentity.open(settings, logger, options.resolver);
    const { undecidedMax = Number.POSITIVE_INFINITY } = options;
    const listener: Listener = await Listener.open({
      addresses: [parseListenUrl("https://127.0.0.1:0")],
      tls: identity,
      sink: {
        onHttp1: (socket, peer) => greet(socket, peer, options.hold ?? false),
        onHttp2: (socket) => socket.destroy(),
        onTlsError: () => {},
      },
      timers: new CoarseTimers(),
      prefaceTimeoutMs: options.timeoutMs ?? 5_000,
      admission: {
        admit: () => listener.undecided.size < undecidedMax || listener.undecided.closeOldest(),
        serveInTurn: (done) => void done(true),
        keepHellos: () => {},
        fitsHellos: () => true,
      },
    });
    return new TlsPort(identity, lines, listener);
  }

  get rejections(): LogLine[] {
    return this.lines.filter(({ msg }) => msg.startsWith("rejected connection"));
  }

  attempt(options: ConnectionOptions): Promise<Attempt> {
    return new Promise((resolve) => {
      let response: string | undefined;
      let error: string | undefined;
      let organization: string | undefined;
      let protocol: string | null | undefined;
      let session: Buffer | undefined;
      let isResumed = false;
      const socket = connectTls({ port: this.port, host: "127.0.0.1", ...options }, () => {
        organization = socket.getPeerCertificate().subject?.O as string | undefined;
        protocol = socket.getProtocol();
        isResumed = socket.isSessionReused();
        socket.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
      });
      socket.on("data", (chunk) => {
        response = `${response ?? ""}${chunk}`;
      });
      socket.on("error", (cause) => {
        error = (cause as { code?: string }).code ?? cause.message;
      });
      socket.on("session", (offered) => {
        session = offered;
      });
      socket.on("close", () => resolve({ response, error, organization, protocol, session, isResumed }));
    });
  }

  /** Opens a connection and leaves it open. */
  connectAndHold(options: ConnectionOptions): Promise<TLSSocket> {
    return new Promise((resolve, reject) => {
      const socket = connectTls({ port: this.port, host: "127.0.0.1", ...options }, () => {
        socket.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
      });
      socket.once("data", () => resolve(socket));
      socket.on("error", reject);
    });
  }

  /** Opens a plaintext connection. */
  plain(): Promise<Socket> {
    return new Promise((resolve, reject) => {
      const socket = connect(this.port, "127.0.0.1", () => resolve(socket));
      socket.once("error", reject);
    });
  }

  close(): void {
    this.#listener.close();
  }
}

function greet(socket: Socket, { certificateCommonName, secure }: Peer, hold: boolean): void {
  socket.resume();
  socket.write(`${secure ? "secure" : "plain"} ${certificateCommonName || "anonymous"}`);
  if (!hold) socket.end();
}

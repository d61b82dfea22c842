/**
 * A fault-injecting network between member processes. Each member advertises a loopback proxy as its peer
 * URL. The proxy identifies the dialing member by the `X-Server-From` header and, for each direction
 * independently, forwards bytes, holds them or resets the connection. Held bytes are delivered later, as
 * after a TCP retransmission.
 */
import { createServer, connect as dial, type Server, type Socket } from "node:net";

/** How a partitioned link behaves: it either holds bytes or resets connections. */
export type CutKind = "hold" | "reset";

const headerPattern = /x-server-from:\s*([0-9a-f]+)/i;
/** Maximum number of bytes searched for the header that identifies the dialer. */
const headBytesMax = 4096;
/** A throttled connection forwards at most this many bytes at a time. */
const burstBytesMax = 16 * 1024;

export class PeerNetwork {
  /** Partitioned directions, keyed by "from>to". */
  readonly #cuts = new Map<string, CutKind>();
  /** Bytes per second, by the name of the receiving member. */
  readonly #rates = new Map<string | undefined, number>();
  readonly #links = new Set<Link>();
  readonly #servers: Server[] = [];
  readonly #names = new Map<string, string>();

  /** One-way latency added to every connection. */
  readonly delayMs: number;

  constructor(delayMs = 0) {
    this.delayMs = delayMs;
  }

  /** Associates a hexadecimal member ID with a member name. */
  registerMember(id: string, name: string): void {
    this.#names.set(id, name);
  }

  nameOf(id: string): string | undefined {
    return this.#names.get(id);
  }

  /** Starts the proxy in front of a member. */
  async listen(name: string, port: number, memberPort: number): Promise<void> {
    const server = createServer({ allowHalfOpen: true }, (socket) => {
      const link: Link = new Link(this, socket, name, memberPort, () => this.#links.delete(link));
      this.#links.add(link);
    });
    this.#servers.push(server);
    await new Promise<void>((resolve, reject) => {
      server.once("error", reject);
      server.listen({ port, host: "127.0.0.1" }, resolve);
    });
  }

  cutOf(from: string | undefined, to: string | undefined): CutKind | undefined {
    return this.#cuts.get(`${from}>${to}`);
  }

  cut(from: string, to: string, kind: CutKind): void {
    this.#cuts.set(`${from}>${to}`, kind);
    this.#refresh();
  }

  heal(from: string, to: string): void {
    this.#cuts.delete(`${from}>${to}`);
    this.#refresh();
  }

  /** Limits the rate at which each connection delivers to the member `to`, until `healAll`. */
  throttle(to: string, bytesPerSecond: number): void {
    this.#rates.set(to, bytesPerSecond);
    this.#refresh();
  }

  rateOf(to: string | undefined): number | undefined {
    return this.#rates.get(to);
  }

  healAll(): void {
    this.#rates.clear();
    this.#cuts.clear();
    this.#refresh();
  }

  /** Whether `a` and `b` can reach each other in both directions. */
  isConnected(a: string, b: string): boolean {
    return this.cutOf(a, b) === undefined && this.cutOf(b, a) === undefined;
  }

  #refresh(): void {
    for (const link of [...this.#links]) link.refresh();
  }

  close(): void {
    for (const server of this.#servers) server.close();
    for (const link of [...this.#links]) link.destroy();
  }
}

/** One proxied connection. */
class Link {
  readonly #network: PeerNetwork;
  readonly #to: string;
  /** The dialer's member ID. Its name may be registered later. */
  #fromId: string | undefined;
  #head = "";
  readonly #forward: Pipe;
  readonly #backward: Pipe;
  readonly #sockets: readonly [Socket, Socket];
  readonly #onEnd: () => void;

  constructor(network: PeerNetwork, dialer: Socket, to: string, memberPort: number, onEnd: () => void) {
    this.#network = network;
    this.#to = to;
    this.#onEnd = onEnd;
    const member = dial({ port: memberPort, host: "127.0.0.1", allowHalfOpen: true, noDelay: true });
    dialer.setNoDelay(true);
    this.#sockets = [dialer, member];
    const finished = () => {
      if (this.#forward.isOver && this.#backward.isOver) this.destroy();
    };
    this.#forward = new Pipe(dialer, member, network.delayMs, finished, (chunk) => this.#identify(chunk));
    this.#backward = new Pipe(member, dialer, network.delayMs, finished);
    this.refresh();
  }

  #identify(chunk: Buffer): void {
    if (this.#fromId !== undefined || this.#head.length > headBytesMax) return;
    this.#head += chunk.toString("latin1");
    this.#fromId = headerPattern.exec(this.#head)?.[1];
    if (this.#fromId !== undefined) this.refresh();
  }

  refresh(): void {
    const from = this.#fromId && this.#network.nameOf(this.#fromId);
    const there = this.#network.cutOf(from, this.#to);
    const back = this.#network.cutOf(this.#to, from);
    if (there === "reset" || back === "reset") {
      this.destroy();
      return;
    }
    this.#forward.bytesPerSecond = this.#network.rateOf(this.#to);
    this.#backward.bytesPerSecond = this.#network.rateOf(from);
    this.#forward.hold(there !== undefined);
    this.#backward.hold(back !== undefined);
  }

  destroy(): void {
    for (const socket of this.#sockets) socket.destroy();
    this.#onEnd();
  }
}

/** One direction of a link. */
class Pipe {
  readonly #source: Socket;
  readonly #target: Socket;
  #held = false;
  #full = false;
  #waiting: Buffer[] = [];
  #ended = false;
  #isPacing = false;
  isOver = false;
  bytesPerSecond: number | undefined;

  constructor(
    source: Socket,
    target: Socket,
    delayMs: number,
    onOver: () => void,
    inspect?: (chunk: Buffer) => void,
  ) {
    this.#source = source;
    this.#target = target;
    const delayed: (() => void)[] = [];
    const deliverNext = () => {
      delayed.shift()!();
      this.#flow();
    };
    const deliver = (arrival: () => void) => {
      delayed.push(arrival);
      if (delayMs === 0) deliverNext();
      else setTimeout(deliverNext, delayMs);
    };
    source.on("data", (chunk: Buffer) => {
      inspect?.(chunk);
      deliver(() => this.#waiting.push(chunk));
    });
    const end = () =>
      deliver(() => {
        this.#ended = true;
      });
    source.on("end", end);
    source.on("close", () => {
      end();
      onOver();
    });
    source.on("error", () => undefined); // "close" follows
    target.on("drain", () => {
      this.#full = false;
      this.#flow();
    });
    target.on("close", () => {
      this.isOver = true;
      source.destroy();
      onOver();
    });
  }

  hold(held: boolean): void {
    this.#held = held;
    this.#flow();
  }

  get #isBlocked(): boolean {
    return this.#held || this.#full || this.#isPacing;
  }

  /** Takes the next bytes to forward. If the pipe is throttled, blocks it for their transmission time. */
  #take(): Buffer {
    const chunk = this.#waiting.shift()!;
    if (this.bytesPerSecond === undefined) return chunk;

    const burst = chunk.subarray(0, burstBytesMax);
    if (burst.length < chunk.length) this.#waiting.unshift(chunk.subarray(burst.length));

    const transmissionMs = (1000 * burst.length) / this.bytesPerSecond;
    this.#isPacing = true;
    setTimeout(() => {
      this.#isPacing = false;
      this.#flow();
    }, transmissionMs);
    return burst;
  }

  #flow(): void {
    if (this.isOver) return;
    while (!this.#isBlocked && this.#waiting.length > 0) {
      this.#full = !this.#target.write(this.#take());
    }
    if (this.#isBlocked) this.#source.pause();
    else this.#source.resume();
    if (this.#ended && !this.#held && this.#waiting.length === 0) {
      this.isOver = true;
      this.#target.end();
    }
  }
}

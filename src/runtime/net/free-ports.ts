/**
 * Chooses TCP ports on the loopback interface for servers that bind them later, or bind them again after a
 * restart.
 *
 * The kernel can give an unbound ephemeral port to any other socket, so the ports come from below the
 * ephemeral range. Each is reserved by binding the UDP port with the same number, which excludes other
 * processes that use this module, and ends with the process.
 */
import type { Socket } from "node:dgram";
import { createServer } from "node:net";
import { dgram } from "../lazy-builtins.ts";

const host = "127.0.0.1";

export class FreePorts {
  readonly #first: number;
  readonly #count: number;
  /** The socket is undefined if the port was taken without a reservation. */
  readonly #taken = new Map<number, Socket | undefined>();

  /** The range is inclusive. Ephemeral ports start at 32768 on Linux, and at 49152 on macOS and Windows. */
  constructor(first = 20_000, last = 29_999) {
    this.#first = first;
    this.#count = last - first + 1;
  }

  /**
   * Returns `preferred` if it is free, otherwise a free port in the range. No port is returned twice before
   * `release`.
   * @throws Error if the range has no free port, or a system error.
   */
  async take(preferred = 0): Promise<number> {
    // The caller may have reserved its preferred port itself.
    if (preferred !== 0 && (await this.#tryTake(preferred, { mustReserve: false }))) return preferred;
    const offset = Math.floor(Math.random() * this.#count);
    for (let attempt = 0; attempt < this.#count; attempt++) {
      const port = this.#first + ((offset + attempt) % this.#count);
      if (await this.#tryTake(port, { mustReserve: true })) return port;
    }
    throw new Error(`no free port on ${host} from ${this.#first} to ${this.#first + this.#count - 1}`);
  }

  /** Ends all reservations. They do not keep the process alive. */
  async release(): Promise<void> {
    const sockets = [...this.#taken.values()];
    this.#taken.clear();
    await Promise.all(sockets.map(close));
  }

  async #tryTake(port: number, { mustReserve }: { readonly mustReserve: boolean }): Promise<boolean> {
    if (this.#taken.has(port)) return false;
    const socket = await reserve(port);
    // The reservation comes first, because probing another process's port could make its server fail to bind.
    if (socket === "in use" && mustReserve) return false;
    const reservation = socket === "in use" ? undefined : socket;
    this.#taken.set(port, reservation);
    if (await canListen(port)) return true;
    this.#taken.delete(port);
    await close(reservation);
    return false;
  }
}

/** Resolves to undefined if UDP is unavailable, as in some sandboxes. */
function reserve(port: number): Promise<Socket | "in use" | undefined> {
  return new Promise((resolve) => {
    const socket = dgram().createSocket("udp4");
    socket.on("error", (error: NodeJS.ErrnoException) => {
      socket.close();
      resolve(error.code === "EADDRINUSE" ? "in use" : undefined);
    });
    socket.bind({ port, address: host, exclusive: true }, () => {
      socket.unref();
      resolve(socket);
    });
  });
}

const close = (socket: Socket | undefined): Promise<void> =>
  new Promise((resolve) => (socket ? socket.close(resolve) : resolve()));

function canListen(port: number): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy());
    server.once("error", (error: NodeJS.ErrnoException) => {
      if (error.code === "EADDRINUSE" || error.code === "EACCES") resolve(false);
      else reject(error);
    });
    server.listen({ port, host, exclusive: true }, () => server.close(() => resolve(true)));
  });
}

/** Listens on a Unix socket or a named pipe, without keeping the process alive. */
import { once } from "node:events";
import { createServer } from "node:net";
import { Duplex } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";

/** The parts of Deno's own sockets that are used here. */
interface DenoConnection {
  read(buffer: Uint8Array): Promise<number | null>;
  write(bytes: Uint8Array): Promise<number>;
  unref(): void;
  close(): void;
}

interface DenoListener {
  accept(): Promise<DenoConnection>;
  unref(): void;
  close(): void;
}

const { Deno } = globalThis as {
  Deno?: { listen(options: { transport: "unix"; path: string }): DenoListener };
};

/** `accept` fails at once while the process has no free descriptor. */
const acceptRetryMs = 100;
const readBytes = 64 * 1024;

/**
 * Resolves with a function that stops accepting connections. Neither the listener nor its connections keep
 * the process alive, and a child process inherits neither.
 * @throws the system's error.
 */
export async function listenLocally(path: string, onSocket: (socket: Duplex) => void): Promise<() => void> {
  if (Deno !== undefined && process.platform !== "win32") {
    return acceptOnDeno(Deno.listen({ transport: "unix", path }), onSocket);
  }

  // Without `exclusive`, the primary of `node:cluster` would listen in place of its worker.
  const server = createServer((socket) => onSocket(socket.unref()));
  await once(server.listen({ path, exclusive: true }), "listening");

  // Later errors come from `accept`, and the next connection may succeed.
  server.on("error", () => {}).unref();
  return () => server.close();
}

/**
 * The Unix listeners of Deno's `node:net` are not close-on-exec. A child would keep the socket open after
 * this process has ended, and could accept its connections.
 */
function acceptOnDeno(listener: DenoListener, onSocket: (socket: Duplex) => void): () => void {
  let isClosed = false;
  listener.unref();

  void (async () => {
    while (!isClosed) {
      const connection = await listener.accept().catch(() => undefined);
      if (connection === undefined) {
        await sleep(acceptRetryMs, undefined, { ref: false });
        continue;
      }

      connection.unref();
      onSocket(streamOf(connection));
    }
  })();

  return () => {
    isClosed = true;
    listener.close();
  };
}

function streamOf(connection: DenoConnection): Duplex {
  const write = async (bytes: Uint8Array) => {
    for (let at = 0; at < bytes.length;) at += await connection.write(bytes.subarray(at));
  };
  const buffer = new Uint8Array(readBytes);

  return new Duplex({
    read() {
      connection.read(buffer).then(
        (count) => this.push(count === null ? null : Buffer.from(buffer.subarray(0, count))),
        (error: Error) => this.destroy(error),
      );
    },
    write(bytes: Uint8Array, _encoding, done) {
      write(bytes).then(() => done(), done);
    },
    destroy(error, done) {
      connection.close();
      done(error);
    },
  });
}

/**
 * Serves a `Disk` over the Network Block Device protocol, with the minimum that QEMU and nbd-client accept.
 * @see https://github.com/NetworkBlockDevice/nbd/blob/master/doc/proto.md
 */
import { once } from "node:events";
import { createServer, type Server, type Socket } from "node:net";
import { type Disk, diskBytes } from "./disk.ts";

const handshakeFlags = { fixedNewstyle: 1, noZeroes: 2 };
const exportFlags = { hasFlags: 1, sendFlush: 4, sendFua: 8 };
const commands = { read: 0, write: 1, disconnect: 2, flush: 3 };
const fuaFlag = 1;
const exportNameOption = 1;
const unsupportedOption = 0x8000_0001;
const optionReplyMagic = 0x3_e889_0455_65a9n;
const replyMagic = 0x6744_6698;

/** One side of a connection. It yields the number of bytes that it needs next, and receives them. */
type Session = Generator<number, void, Buffer>;

export async function serveDisk(disk: Disk, port: number): Promise<Server> {
  const server = createServer({ noDelay: true }, (socket) => drive(socket, session(socket, disk)));
  await once(server.listen(port, "127.0.0.1"), "listening");
  return server;
}

function drive(socket: Socket, steps: Session): void {
  let step = steps.next();
  let chunks: Buffer[] = [];
  let receivedBytes = 0;

  // The connection is reset when the guest is killed.
  socket.on("error", () => {});
  socket.on("data", (chunk: Buffer) => {
    chunks.push(chunk);
    receivedBytes += chunk.length;
    if (step.done || receivedBytes < step.value) return;

    let rest = Buffer.concat(chunks);
    while (!step.done && rest.length >= step.value) {
      const bytes = rest.subarray(0, step.value);
      rest = rest.subarray(step.value);
      step = steps.next(bytes);
    }
    chunks = [rest];
    receivedBytes = rest.length;
    if (step.done) socket.end();
  });
}

function* session(socket: Socket, disk: Disk): Session {
  yield* negotiate(socket);
  for (;;) {
    const header = yield 28;
    const command = header.readUInt16BE(6);
    const offset = Number(header.readBigUInt64BE(16));
    const length = header.readUInt32BE(24);
    if (command === commands.disconnect) return;

    const reply = Buffer.alloc(16);
    reply.writeUInt32BE(replyMagic);
    header.copy(reply, 8, 8, 16);
    if (command === commands.read) {
      socket.write(Buffer.concat([reply, disk.read(offset, length)]));
      continue;
    }

    if (command === commands.write) {
      const kind = header.readUInt16BE(4) & fuaFlag ? "fua" : "write";
      disk.perform({ kind, offset, bytes: yield length });
    } else if (command === commands.flush) {
      disk.perform({ kind: "flush" });
    } else {
      throw new Error(`NBD command ${command} was not offered to the client`);
    }
    socket.write(reply);
  }
}

/** Rejects every option until the client falls back to the oldest way of selecting an export. */
function* negotiate(socket: Socket): Session {
  const greeting = Buffer.alloc(18);
  greeting.write("NBDMAGICIHAVEOPT");
  greeting.writeUInt16BE(handshakeFlags.fixedNewstyle | handshakeFlags.noZeroes, 16);
  socket.write(greeting);
  const clientFlags = (yield 4).readUInt32BE();

  for (;;) {
    const header = yield 16;
    const option = header.readUInt32BE(8);
    yield header.readUInt32BE(12);
    if (option === exportNameOption) break;

    const reply = Buffer.alloc(20);
    reply.writeBigUInt64BE(optionReplyMagic);
    reply.writeUInt32BE(option, 8);
    reply.writeUInt32BE(unsupportedOption, 12);
    socket.write(reply);
  }

  const paddingBytes = clientFlags & handshakeFlags.noZeroes ? 0 : 124;
  const description = Buffer.alloc(10 + paddingBytes);
  description.writeBigUInt64BE(BigInt(diskBytes));
  description.writeUInt16BE(exportFlags.hasFlags | exportFlags.sendFlush | exportFlags.sendFua, 8);
  socket.write(description);
}

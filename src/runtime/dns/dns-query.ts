/**
 * Sends one DNS query to one server: over UDP, and again over TCP if the response is truncated (RFC 1035,
 * 4.2).
 */
import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { connect, isIP, isIPv6 } from "node:net";
import dnsPacket, { type Answer, type DecodedPacket, type Packet } from "dns-packet";
import { IoAwareTimer } from "../../lib/io-aware-timer.ts";
import { type DnsServer, isSameAddress, type ResolverConfig } from "./resolver-files.ts";

export type RecordType = "A" | "AAAA" | "PTR" | "SRV";

/** The UDP payload size that Go announces with EDNS. It avoids IP fragmentation. */
const udpBytesMax = 1232;
const headerBytes = 12;
const recordCountsOffset = 6;
const noError = 0;
const nameError = 3;

/**
 * Returns the records of `type` for a fully qualified `name`. The result is empty if the server knows that
 * there are none.
 * @throws Error with a `node:dns` or system error code if the server is unreachable, silent or failing.
 */
export async function query(
  server: DnsServer,
  name: string,
  type: RecordType,
  { timeoutMs, usesTcp }: Pick<ResolverConfig, "timeoutMs" | "usesTcp">,
): Promise<Answer[]> {
  const request = {
    type: "query",
    id: randomInt(65_536),
    flags: dnsPacket.RECURSION_DESIRED,
    questions: [{ name, type }],
    additionals: [{ type: "OPT", name: ".", udpPayloadSize: udpBytesMax } as Answer],
  } satisfies Packet;

  let response = usesTcp ? undefined : await exchange(overUdp, server, request, timeoutMs);
  if (response === undefined || response.flag_tc) {
    response = await exchange(overTcp, server, request, timeoutMs);
  }

  const { flags = 0, answers = [], additionals = [] } = response;
  const code = flags & 0xf;
  if (code === nameError) return [];

  // A server that neither owns the name nor recurses knows nothing about it, but the next server may.
  const hasNoContent = answers.length === 0 && additionals.every((record) => record.type === "OPT");
  const isReferral = hasNoContent && !response.flag_aa && !response.flag_ra;
  if (code !== noError || isReferral) throw failure("ESERVFAIL");

  // A recursive server has already followed any CNAME records.
  return answers.filter((answer) => answer.type === type);
}

const failure = (code: string): Error => Object.assign(new Error(code), { code });

interface Receiver {
  onMessage(bytes: Buffer): void;
  onError(error: Error): void;
}

/** Sends `request` on a new socket, and returns a function that closes the socket. */
type Send = (server: DnsServer, request: Packet, receiver: Receiver) => () => void;

async function exchange(
  send: Send,
  server: DnsServer,
  request: Packet,
  timeoutMs: number,
): Promise<DecodedPacket> {
  const { promise, resolve, reject } = Promise.withResolvers<DecodedPacket>();
  const close = send(server, request, {
    onMessage(bytes) {
      // Anything else may be forged, and must not end the wait for the real response.
      const response = responseTo(request, bytes);
      if (response !== undefined) resolve(response);
    },
    onError: reject,
  });
  const timer = new IoAwareTimer(timeoutMs, () => reject(failure("ETIMEOUT")));

  try {
    return await promise;
  } finally {
    timer.cancel();
    close();
  }
}

/** Decodes `bytes`, or returns undefined if they are not a response to `request`. */
function responseTo(request: Packet, bytes: Buffer): DecodedPacket | undefined {
  const hasSameId = bytes.length >= headerBytes && bytes.readUInt16BE(0) === request.id;
  if (!hasSameId) return undefined;

  let response: DecodedPacket;
  try {
    response = dnsPacket.decode(withoutTruncatedRecords(bytes));
  } catch {
    return undefined;
  }

  const sent = request.questions![0]!;
  const received = response.questions?.[0];
  const hasSameName = `${received?.name}.`.toLowerCase() === sent.name.toLowerCase();
  const isMatch = response.type === "response" && hasSameName && received?.type === sent.type;
  return isMatch ? response : undefined;
}

/**
 * A truncated message may end within a record. Its record counts are therefore cleared, and only the question
 * is decoded.
 */
function withoutTruncatedRecords(bytes: Buffer): Buffer {
  const isTruncated = (bytes.readUInt16BE(2) & dnsPacket.TRUNCATED_RESPONSE) !== 0;
  return isTruncated ? Buffer.from(bytes).fill(0, recordCountsOffset, headerBytes) : bytes;
}

const overUdp: Send = ({ address, port }, request, { onMessage, onError }) => {
  const socket = createSocket({
    type: isIPv6(address) ? "udp6" : "udp4",
    // By default, even an IP address is passed to the runtime's resolver.
    lookup: (host, _options, callback) => queueMicrotask(() => callback(null, host, isIP(host))),
  });
  socket.on("error", onError);
  socket.on("message", (bytes, from) => {
    // Deno does not connect the socket, so the kernel does not filter by source. A wildcard address means
    // this host.
    const isFromServer = isSameAddress(from.address, address) || /^[0.:]+$/.test(address);
    if (from.port === port && isFromServer) onMessage(bytes);
  });

  // Only a connected socket learns that nothing listens on the server's port.
  socket.once("connect", () => socket.send(dnsPacket.encode(request)));
  socket.connect(port, address);
  return () => socket.close();
};

const overTcp: Send = ({ address, port }, request, { onMessage, onError }) => {
  const socket = connect(port, address);
  socket.on("error", onError);
  socket.on("close", () => onError(failure("ESERVFAIL")));

  let received = Buffer.alloc(0);
  socket.on("data", (chunk: Buffer) => {
    received = Buffer.concat([received, chunk]);
    const isComplete = received.length >= 2 && received.length >= 2 + received.readUInt16BE(0);
    if (!isComplete) return;

    onMessage(received.subarray(2));
    socket.destroy();
  });

  socket.write(dnsPacket.streamEncode(request));
  return () => socket.destroy();
};

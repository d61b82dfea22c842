/** A minimal DNS server for the Pods. */
import { createSocket } from "node:dgram";
import { questionOf } from "../../../src/lib/runtime/testing/fake-dns.ts";

const typeA = 1;
const noError = 0x8580;
const noSuchName = 0x8583;

/**
 * Listens on port 53 of `address`. `records` maps names to IPv4 addresses and is consulted for every query.
 */
export async function startDns(
  address: string,
  records: ReadonlyMap<string, readonly string[]>,
): Promise<void> {
  const dns = createSocket("udp4");
  dns.on("message", (query, from) => {
    const { name, end } = questionOf(query);
    const found = records.get(name);
    const isA = query.readUInt16BE(end) === typeA;
    const answers = (isA ? (found ?? []) : []).map(recordOf);
    const header = Buffer.from(query.subarray(0, 12));
    header.writeUInt16BE(found === undefined ? noSuchName : noError, 2);
    header.writeUInt16BE(answers.length, 6);
    header.fill(0, 8, 12);
    dns.send(Buffer.concat([header, query.subarray(12, end + 4), ...answers]), from.port, from.address);
  });
  await new Promise<void>((resolve) => dns.bind(53, address, resolve));
}

/** Builds an A record with TTL 0 whose name is a pointer to the question. */
function recordOf(address: string): Buffer {
  const record = Buffer.from([0xc0, 0x0c, 0, typeA, 0, 1, 0, 0, 0, 0, 0, 4, 0, 0, 0, 0]);
  record.set(address.split(".").map(Number), 12);
  return record;
}

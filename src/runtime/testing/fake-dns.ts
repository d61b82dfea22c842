/** A fake DNS server that serves only SRV records. */
import { createSocket } from "node:dgram";
import { StubResolver } from "../dns/stub-resolver.ts";

/** Records by name. A record's priority is its index. */
export type SrvRecords = Readonly<Record<string, readonly (readonly [target: string, port: number])[]>>;

export interface FakeDns {
  /** As `host:port`. */
  readonly server: string;
  /** Uses only this server, and none of the system's files. */
  readonly resolver: StubResolver;
  close(): void;
}

export async function startFakeDns(records: SrvRecords): Promise<FakeDns> {
  const dns = createSocket("udp4");
  dns.on("message", (query, from) => dns.send(responseTo(records, query), from.port, from.address));
  await new Promise<void>((resolve) => dns.bind(0, "127.0.0.1", resolve));
  const { port } = dns.address();
  const resolver = new StubResolver({ read: async () => "", servers: [{ address: "127.0.0.1", port }] });
  return { server: `127.0.0.1:${port}`, resolver, close: () => dns.close() };
}

const labels = (name: string): Buffer =>
  Buffer.concat([
    ...name.split(".").flatMap((label) => [Buffer.from([label.length]), Buffer.from(label)]),
    Buffer.from([0]),
  ]);

/** Returns the queried name in lower case, and the offset of the type field that follows it. */
function questionOf(query: Buffer): { readonly name: string; readonly end: number } {
  let end = 12;
  const parts: string[] = [];
  while (query[end] !== 0) {
    parts.push(query.toString("latin1", end + 1, end + 1 + query[end]!));
    end += 1 + query[end]!;
  }
  return { name: parts.join(".").toLowerCase(), end: end + 1 };
}

/** Builds a response: the header, the echoed question, and the matching records. */
function responseTo(records: SrvRecords, query: Buffer): Buffer {
  const { name, end } = questionOf(query);
  const found = records[name] ?? [];
  const header = Buffer.from(query.subarray(0, 12));
  header.writeUInt16BE(found.length > 0 ? 0x8180 : 0x8183, 2);
  header.writeUInt16BE(found.length, 6);
  header.fill(0, 8, 12);
  const answers = found.map(([target, port], at) => {
    const host = labels(target);
    const head = Buffer.alloc(18);
    head.writeUInt16BE(0xc00c, 0);
    head.writeUInt16BE(33, 2);
    head.writeUInt16BE(1, 4);
    head.writeUInt32BE(60, 6);
    head.writeUInt16BE(6 + host.length, 10);
    head.writeUInt16BE(at, 12);
    head.writeUInt16BE(port, 16);
    return Buffer.concat([head, host]);
  });
  return Buffer.concat([header, query.subarray(12, end + 4), ...answers]);
}

/** Certificate revocation lists (RFC 5280, section 5), of which only the issuer and the serials are read. */
import { setImmediate } from "node:timers/promises";
import { type Element, walkElements } from "./der.ts";

const tag = { integer: 0x02, utcTime: 0x17, generalizedTime: 0x18, sequence: 0x30 } as const;

/** Reading this many entries takes about a millisecond. */
const entriesPerStep = 1_000;

export class RevocationList {
  /** DER-encoded name of the CA that issued the list. */
  readonly issuer: Buffer;
  /** Each text has the serials of one step, between spaces. A set would take three times the memory. */
  readonly #serials: readonly string[];

  constructor(issuer: Buffer, serials: readonly string[]) {
    this.issuer = issuer;
    this.#serials = serials;
  }

  /** Takes a result of `normalizeSerial`. */
  has(serial: string): boolean {
    return this.#serials.some((text) => text.includes(` ${serial} `));
  }
}

/**
 * Parses every list in the contents of the file `name`, in DER or PEM format, and rejects if one is
 * malformed. As in etcd, neither a signature nor an age is checked.
 */
export async function readRevocationLists(file: Buffer, name: string): Promise<RevocationList[]> {
  const lists: RevocationList[] = [];
  try {
    for (const der of file.includes("-----BEGIN") ? pemLists(file) : derLists(file)) {
      lists.push(await readList(der));
    }
    if (file.includes("-\0B\0E\0G\0I\0N")) throw new Error("it is UTF-16; save it as UTF-8");
    if (lists.length === 0) throw new Error("expected a certificate revocation list in DER or PEM format");
  } catch (cause) {
    throw new Error(`x509: malformed crl (${name}): ${(cause as Error).message}`, { cause });
  }
  return lists;
}

const incomplete = (): Error => new Error("the list is truncated or corrupt");

function* pemLists(file: Buffer): Generator<Element> {
  for (let at = file.indexOf("-----BEGIN"); at >= 0; at = file.indexOf("-----BEGIN", at + 1)) {
    const [header, label] = /^-----BEGIN (.*?)-----/.exec(file.toString("latin1", at, at + 80)) ?? [];
    if (header === undefined) throw incomplete();
    if (!label!.endsWith("CRL")) continue;

    const start = at + header.length;
    // A block without an end is read as an empty one.
    const end = Math.max(start, file.indexOf("-", start));
    const der = Buffer.from(file.toString("latin1", start, end), "base64");
    const [list] = walkElements(der, incomplete);
    if (list === undefined) throw incomplete();
    yield list;
  }
}

/** As in etcd, other bytes may follow a list, such as a line break. */
function* derLists(file: Buffer): Generator<Element> {
  for (let rest = file; rest[0] === tag.sequence;) {
    const [list] = walkElements(rest, incomplete);
    yield list!;
    rest = rest.subarray(list!.encoded.length);
  }
}

const isTime = (element: Element | undefined): boolean =>
  element?.tag === tag.utcTime || element?.tag === tag.generalizedTime;

async function readList({ body }: Element): Promise<RevocationList> {
  const [signed] = walkElements(body, incomplete);
  const fields = walkElements(signed?.body ?? Buffer.alloc(0), incomplete);
  const next = (): Element | undefined => fields.next().value;

  // The algorithm follows an optional version, and the entries follow an optional time of the next update.
  if (next()?.tag === tag.integer) next();
  const [issuer, thisUpdate, following] = [next(), next(), next()];
  if (issuer?.tag !== tag.sequence || !isTime(thisUpdate)) {
    throw new Error("expected a certificate revocation list, found another DER structure");
  }

  const entries = isTime(following) ? next() : following;
  const serials = entries?.tag === tag.sequence ? await readSerials(entries.body) : [];
  // The copy does not keep the file in memory.
  return new RevocationList(Buffer.from(issuer.encoded), serials);
}

async function readSerials(entries: Buffer): Promise<string[]> {
  const texts: string[] = [];
  const step: string[] = [];
  const endStep = (): void => void texts.push(["", ...step.splice(0), ""].join(" "));

  for (const entry of walkElements(entries, incomplete)) {
    const [serial] = walkElements(entry.body, incomplete);
    if (serial?.tag !== tag.integer) throw new Error("an entry has no serial number");

    step.push(normalizeSerial(serial.body.toString("hex")));
    if (step.length < entriesPerStep) continue;
    endStep();
    await setImmediate();
  }

  endStep();
  return texts;
}

/** Returns a serial number in lower-case hex, without leading zeros. */
export function normalizeSerial(hex: string): string {
  return hex.toLowerCase().replace(/^0+(?=.)/, "");
}

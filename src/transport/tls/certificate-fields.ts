/**
 * What a certificate says that `X509Certificate` does not tell on every runtime, read from its DER (RFC 5280). Runtimes look at
 * what encloses an extension, and not all of them at what is in it: so what is no DER is refused here.
 */
import type { X509Certificate } from "node:crypto";

/** DER of what follows the tag and the length of an object identifier, as hexadecimal digits. */
export const oid = {
  subjectKeyIdentifier: "551d0e",
  keyUsage: "551d0f",
  subjectAltName: "551d11",
  basicConstraints: "551d13",
  nameConstraints: "551d1e",
  crlDistributionPoints: "551d1f",
  certificatePolicies: "551d20",
  authorityKeyIdentifier: "551d23",
  policyConstraints: "551d24",
  extendedKeyUsage: "551d25",
  inhibitAnyPolicy: "551d36",
  anyUsage: "551d2500",
  serverAuth: "2b06010505070301",
  clientAuth: "2b06010505070302",
} as const;

/** Bits of the key usage, as they stand in its first octet. */
export const keyUsageBit = { digitalSignature: 0x80, certSign: 0x04 } as const;

export interface CertificateFields {
  /** All of the certificate: equal certificates are equal octets. */
  readonly der: Buffer;
  /** 3 in all that have extensions. */
  readonly version: number;
  /** Names in DER: equal names are equal octets, as in Go. */
  readonly issuer: Buffer;
  readonly subject: Buffer;
  /** The object identifier of the algorithm that it was signed with. */
  readonly signedWith: string;
  /** The contents of that algorithm's parameters, as hexadecimal digits; empty if there are none. */
  readonly signatureParameters: string;
  /** Object identifiers of all extensions; true: critical. */
  readonly extensions: ReadonlyMap<string, boolean>;
  /** An authority's. */
  readonly isAuthority: boolean;
  /** How many authorities may stand between this one and a leaf; undefined: any number. */
  readonly pathLength: number | undefined;
  /** Undefined: the certificate does not say what its key is for. */
  readonly keyUsage: number | undefined;
  /** Object identifiers; none: for everything. */
  readonly extendedUsages: readonly string[];
  readonly alternativeNames: readonly AlternativeName[];
  /** What its key is called, and the key that signed it, as hexadecimal digits; empty if it does not say. */
  readonly keyId: string;
  readonly signerKeyId: string;
}

export interface AlternativeName {
  /** One of `nameKind`, or of another kind. */
  readonly kind: number;
  readonly octets: Buffer;
}

/** Tags of a `GeneralName`. */
export const nameKind = { dns: 0x82, ip: 0x87 } as const;

const tag = { boolean: 0x01, integer: 0x02, keyId: 0x80, version: 0xa0, extensions: 0xa3 } as const;

interface Element {
  readonly tag: number;
  readonly body: Buffer;
  /** With tag and length. */
  readonly whole: Buffer;
}

/** Throws an `Error` if it is no certificate, or has an extension twice: nobody can tell which one counts. */
export function fieldsOf({ raw }: Pick<X509Certificate, "raw">): CertificateFields {
  const der = Buffer.from(raw);
  const [signed, algorithm] = elementsOf(onlyIn(der).body);
  const parts = elementsOf(signed?.body);
  const version = parts[0]?.tag === tag.version ? numberIn(onlyIn(parts.shift()!.body)) + 1 : 1;
  const [_serialNumber, _algorithm, issuer, _validity, subject] = parts;
  if (issuer === undefined || subject === undefined) throw malformed();
  const extensions = new Map<string, boolean>();
  const values = new Map<string, Buffer>();
  const list = parts.find((part) => part.tag === tag.extensions);
  for (const extension of list === undefined ? [] : elementsOf(onlyIn(list.body).body)) {
    const [id, ...rest] = elementsOf(extension.body);
    const name = hexOf(id);
    if (extensions.has(name)) throw new Error("x509: certificate contains duplicate extensions");
    extensions.set(name, rest[0]?.tag === tag.boolean && isTrue(rest[0]));
    values.set(name, rest.at(-1)?.body ?? Buffer.alloc(0));
  }
  // Only where it is asked for: an extension that nobody here knows may hold anything.
  const valueIn = (name: string) => (values.has(name) ? onlyIn(values.get(name)!) : undefined);
  const inside = (name: string) => elementsOf(valueIn(name)?.body);
  const constraints = inside(oid.basicConstraints);
  const pathLength = constraints.find((part) => part.tag === tag.integer);
  const usage = valueIn(oid.keyUsage);
  return {
    der,
    version,
    issuer: issuer.whole,
    subject: subject.whole,
    signedWith: hexOf(elementsOf(algorithm?.body)[0]),
    signatureParameters: hexOf(elementsOf(algorithm?.body)[1]),
    extensions,
    isAuthority: constraints[0]?.tag === tag.boolean && isTrue(constraints[0]),
    pathLength: pathLength && numberIn(pathLength),
    // The first octet of a bit string counts the bits that are not used.
    keyUsage: usage && (usage.body[1] ?? 0),
    extendedUsages: inside(oid.extendedKeyUsage).map(hexOf),
    alternativeNames: inside(oid.subjectAltName).map(({ tag: kind, body }) => ({ kind, octets: body })),
    keyId: hexOf(valueIn(oid.subjectKeyIdentifier)),
    signerKeyId: hexOf(inside(oid.authorityKeyIdentifier).find((part) => part.tag === tag.keyId)),
  };
}

const malformed = () => new Error("x509: malformed certificate");

const hexOf = (element: Element | undefined): string => element?.body.toString("hex") ?? "";

function isTrue({ body }: Element): boolean {
  if (body.length !== 1 || (body[0] !== 0 && body[0] !== 0xff)) throw malformed();
  return body[0] !== 0;
}

/** Of one that cannot be negative. */
function numberIn(integer: Element): number {
  if (!(integer.body[0]! < 0x80)) throw malformed();
  return Number.parseInt(hexOf(integer), 16);
}

function onlyIn(der: Buffer): Element {
  const [only, ...others] = elementsOf(der);
  if (only === undefined || others.length > 0) throw malformed();
  return only;
}

/** Those side by side, and not what is in them: so how deep they lie in each other does not matter. */
function elementsOf(der: Buffer | undefined): Element[] {
  const found: Element[] = [];
  for (let at = 0; der !== undefined && at < der.length; ) {
    const first = der[at + 1] ?? 0x80;
    const lengthBytes = first < 0x80 ? 0 : first - 0x80;
    const start = at + 2 + lengthBytes;
    // 0x80 alone would be a length that is told at the end, which DER does not have.
    if (first === 0x80 || lengthBytes > 4 || start > der.length) throw malformed();
    const length = lengthBytes === 0 ? first : der.readUIntBE(at + 2, lengthBytes);
    const end = start + length;
    if (end > der.length) throw malformed();
    found.push({ tag: der[at]!, body: der.subarray(start, end), whole: der.subarray(at, end) });
    at = end;
  }
  return found;
}

/**
 * Parses from DER (RFC 5280) the certificate fields that `X509Certificate` does not expose on every runtime.
 * Some runtimes validate only the envelope of an extension, so invalid DER inside one is rejected here.
 */

import type { X509Certificate } from "node:crypto";
import { type Element, walkElements } from "./der.ts";

/** Object identifiers as hex-encoded DER contents, without tag and length. */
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

/** Key usage bits, as they appear in the first byte of the bit string. */
export const keyUsageBit = { digitalSignature: 0x80, certSign: 0x04 } as const;

export interface CertificateFields {
  /** The entire certificate. Certificates are compared by these bytes. */
  readonly der: Buffer;
  /** X.509 version. Always 3 for a certificate with extensions. */
  readonly version: number;
  /** DER-encoded names. As in Go, they are compared byte for byte. */
  readonly issuer: Buffer;
  readonly subject: Buffer;
  /** Object identifier of the signature algorithm. */
  readonly signatureAlgorithm: string;
  /** Hex-encoded contents of the signature algorithm's parameters; empty if there are none. */
  readonly signatureParameters: string;
  /** Maps the object identifier of each extension to whether it is critical. */
  readonly extensions: ReadonlyMap<string, boolean>;
  /** The CA flag of the basic constraints. */
  readonly isCa: boolean;
  /** Maximum number of intermediate CAs between this certificate and a leaf; undefined means unlimited. */
  readonly pathLength: number | undefined;
  /** Undefined if the certificate has no key usage extension. */
  readonly keyUsage: number | undefined;
  /** Object identifiers of the extended key usages; empty means unrestricted. */
  readonly extendedUsages: readonly string[];
  readonly alternativeNames: readonly AlternativeName[];
  /** Hex-encoded subject and authority key identifiers; empty if absent. */
  readonly keyId: string;
  readonly authorityKeyId: string;
}

interface AlternativeName {
  /** The `GeneralName` tag, which may be one that `nameKind` does not list. */
  readonly kind: number;
  readonly bytes: Buffer;
}

/** Tags of a `GeneralName`. */
export const nameKind = { dns: 0x82, ip: 0x87 } as const;

const tag = { boolean: 0x01, integer: 0x02, keyId: 0x80, version: 0xa0, extensions: 0xa3 } as const;

/**
 * Parses a certificate.
 * @throws Error if it is malformed, or contains an extension twice, which would be ambiguous.
 */
export function fieldsOf({ raw }: Pick<X509Certificate, "raw">): CertificateFields {
  const der = Buffer.from(raw);
  const [signed, algorithm] = elementsOf(singleElement(der).body);
  const parts = elementsOf(signed?.body);

  // The version is optional, and counts from 0.
  const versionPart = parts[0]?.tag === tag.version ? parts.shift() : undefined;
  const version = versionPart === undefined ? 1 : parseUnsigned(singleElement(versionPart.body)) + 1;

  const [_serialNumber, _algorithm, issuer, _validity, subject] = parts;
  if (issuer === undefined || subject === undefined) throw malformed();

  const { extensions, values } = parseExtensions(parts.find((part) => part.tag === tag.extensions));

  // Parse values on demand, because an unknown extension may contain anything.
  const valueIn = (name: string) => (values.has(name) ? singleElement(values.get(name)!) : undefined);
  const elementsIn = (name: string) => elementsOf(valueIn(name)?.body);
  const constraints = elementsIn(oid.basicConstraints);
  const pathLength = constraints.find((part) => part.tag === tag.integer);
  const usage = valueIn(oid.keyUsage);

  return {
    der,
    version,
    issuer: issuer.encoded,
    subject: subject.encoded,
    signatureAlgorithm: hexOf(elementsOf(algorithm?.body)[0]),
    signatureParameters: hexOf(elementsOf(algorithm?.body)[1]),
    extensions,
    isCa: constraints[0]?.tag === tag.boolean && isTrue(constraints[0]),
    pathLength: pathLength && parseUnsigned(pathLength),
    // The first byte of a bit string is the number of unused bits.
    keyUsage: usage && (usage.body[1] ?? 0),
    extendedUsages: elementsIn(oid.extendedKeyUsage).map(hexOf),
    alternativeNames: elementsIn(oid.subjectAltName).map(({ tag: kind, body }) => ({ kind, bytes: body })),
    keyId: hexOf(valueIn(oid.subjectKeyIdentifier)),
    authorityKeyId: hexOf(elementsIn(oid.authorityKeyIdentifier).find((part) => part.tag === tag.keyId)),
  };
}

/** Returns two maps by object identifier: whether each extension is critical, and its unparsed value. */
function parseExtensions(list: Element | undefined) {
  const extensions = new Map<string, boolean>();
  const values = new Map<string, Buffer>();
  if (list === undefined) return { extensions, values };

  for (const extension of elementsOf(singleElement(list.body).body)) {
    // An extension is an identifier, an optional flag and a value.
    const [id, ...rest] = elementsOf(extension.body);
    const name = hexOf(id);
    if (extensions.has(name)) throw new Error("x509: certificate contains duplicate extensions");

    const isCritical = rest[0]?.tag === tag.boolean && isTrue(rest[0]);
    extensions.set(name, isCritical);
    values.set(name, rest.at(-1)?.body ?? Buffer.alloc(0));
  }
  return { extensions, values };
}

const malformed = () => new Error("x509: malformed certificate");

const hexOf = (element: Element | undefined): string => element?.body.toString("hex") ?? "";

function isTrue({ body }: Element): boolean {
  if (body.length !== 1 || (body[0] !== 0 && body[0] !== 0xff)) throw malformed();
  return body[0] !== 0;
}

/** Decodes a non-negative INTEGER. */
function parseUnsigned(integer: Element): number {
  if (!(integer.body[0]! < 0x80)) throw malformed();
  return Number.parseInt(hexOf(integer), 16);
}

function singleElement(der: Buffer): Element {
  const [only, ...others] = elementsOf(der);
  if (only === undefined || others.length > 0) throw malformed();
  return only;
}

const elementsOf = (der: Buffer | undefined): Element[] =>
  der === undefined ? [] : [...walkElements(der, malformed)];

/** Generates CAs, certificates and revocation lists for tests. Each certificate gets its own key. */
import { webcrypto } from "node:crypto";
import type { ExtendedKeyUsageExtension, Extension, KeyUsagesExtension } from "@peculiar/x509";
import { loadX509 } from "../tls/load-x509.ts";

const x509 = await loadX509();

const signing = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;
const dayMs = 86_400_000;

export interface Issued {
  readonly cert: string;
  readonly key: string;
  readonly serialNumber: string;
}

type KeyUse = "digitalSignature" | "keyEncipherment" | "keyCertSign" | "cRLSign";

export type Usage = "client" | "server" | "both" | "any";

type KeyType = "P-256" | "P-384" | "P-521" | "Ed25519" | "RSA";

export interface CertificateSpec {
  readonly commonName?: string;
  readonly organization?: string;
  /** Subject alternative names. */
  readonly dns?: readonly string[];
  readonly ips?: readonly string[];
  /** Extended key usage. Defaults to "both". */
  readonly usage?: Usage;
  /** If omitted, the certificate has no key usage extension. */
  readonly keyUsage?: readonly KeyUse[];
  /** Validity period in days from now. Defaults to -1 and 365. */
  readonly fromDays?: number;
  readonly untilDays?: number;
  /** Defaults to P-256. */
  readonly keyType?: KeyType;
  /** In hex. Defaults to a unique value. */
  readonly serialNumber?: string;
}

export interface CaSpec extends Pick<CertificateSpec, "fromDays" | "untilDays"> {
  /** The issuing CA. If omitted, the certificate is self-signed. */
  readonly signer?: TestCa;
  /** Reuses the key pair of another CA. */
  readonly keysOf?: TestCa;
  /** The CA flag of the basic constraints. Defaults to true. */
  readonly isCa?: boolean;
  readonly pathLength?: number;
  /** Extended key usage, which restricts the certificates that this CA issues. */
  readonly usage?: Usage;
  /** Defaults to signing certificates and CRLs. */
  readonly keyUsage?: readonly KeyUse[];
  /** Name constraints: the DNS names that this CA may issue certificates for. */
  readonly permitted?: readonly string[];
}

let serials = 0;

function nextSerial(): string {
  serials++;
  return (0x40000000 + serials).toString(16);
}

function nameOf({ commonName, organization }: CertificateSpec): string {
  const parts = [
    ...(organization === undefined ? [] : [`O=${organization}`]),
    ...(commonName === undefined ? [] : [`CN=${commonName}`]),
  ];
  return parts.join(",");
}

function timesOf({ fromDays = -1, untilDays = 365 }: Pick<CertificateSpec, "fromDays" | "untilDays">) {
  return {
    notBefore: new Date(Date.now() + fromDays * dayMs),
    notAfter: new Date(Date.now() + untilDays * dayMs),
  };
}

function usages(usage: Usage = "both"): ExtendedKeyUsageExtension {
  const { serverAuth, clientAuth } = x509.ExtendedKeyUsage;
  const identifiers = {
    both: [serverAuth, clientAuth],
    server: [serverAuth],
    client: [clientAuth],
    any: ["2.5.29.37.0"],
  };
  return new x509.ExtendedKeyUsageExtension(identifiers[usage]);
}

function keyUses(uses: readonly KeyUse[]): KeyUsagesExtension {
  const flags = uses.reduce((sum, use) => sum | x509.KeyUsageFlags[use], 0);
  return new x509.KeyUsagesExtension(flags, true);
}

function keyAlgorithm(type: KeyType) {
  if (type === "Ed25519") return { name: type };
  if (type !== "RSA") return { ...signing, namedCurve: type };
  const publicExponent = new Uint8Array([1, 0, 1]);
  return { name: "RSASSA-PKCS1-v1_5", hash: "SHA-256", modulusLength: 2048, publicExponent };
}

/**
 * Encodes a name constraints extension by hand, because the library cannot. Supports only permitted DNS
 * subtrees, in elements shorter than 128 bytes.
 */
function nameConstraints(permitted: readonly string[]): Extension {
  const element = (tag: number, ...parts: Uint8Array[]) => {
    const body = Buffer.concat(parts);
    return Buffer.concat([Buffer.from([tag, body.length]), body]);
  };
  const subtrees = permitted.map((name) => element(0x30, element(0x82, Buffer.from(name))));
  return new x509.Extension("2.5.29.30", true, element(0x30, element(0xa0, ...subtrees)));
}

async function pemOfKey(key: webcrypto.CryptoKey): Promise<string> {
  return x509.PemConverter.encode(await webcrypto.subtle.exportKey("pkcs8", key), "PRIVATE KEY");
}

/** A CA for tests. */
export class TestCa {
  readonly cert: string;
  readonly #name: string;
  readonly #keys: webcrypto.CryptoKeyPair;

  private constructor(cert: string, name: string, keys: webcrypto.CryptoKeyPair) {
    this.cert = cert;
    this.#name = name;
    this.#keys = keys;
  }

  static async create(commonName = "test authority", spec: CaSpec = {}): Promise<TestCa> {
    const { signer, isCa = true, pathLength, usage, permitted } = spec;
    const keys =
      spec.keysOf === undefined
        ? await webcrypto.subtle.generateKey(signing, true, ["sign", "verify"])
        : spec.keysOf.#keys;
    const name = `CN=${commonName}`;
    const certificate = await x509.X509CertificateGenerator.create({
      serialNumber: nextSerial(),
      subject: name,
      issuer: signer === undefined ? name : signer.#name,
      ...timesOf(spec),
      signingAlgorithm: signing,
      publicKey: keys.publicKey,
      signingKey: (signer === undefined ? keys : signer.#keys).privateKey,
      extensions: [
        new x509.BasicConstraintsExtension(isCa, pathLength, true),
        keyUses(spec.keyUsage ?? ["keyCertSign", "cRLSign"]),
        await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
        ...(signer === undefined
          ? []
          : [await x509.AuthorityKeyIdentifierExtension.create(signer.#keys.publicKey)]),
        ...(usage === undefined ? [] : [usages(usage)]),
        ...(permitted === undefined ? [] : [nameConstraints(permitted)]),
      ],
    });
    return new TestCa(certificate.toString("pem"), name, keys);
  }

  async issue(spec: CertificateSpec): Promise<Issued> {
    const algorithm = keyAlgorithm(spec.keyType ?? signing.namedCurve);
    const keys = (await webcrypto.subtle.generateKey(algorithm, true, [
      "sign",
      "verify",
    ])) as webcrypto.CryptoKeyPair;
    const names = [
      ...(spec.dns ?? []).map((value) => ({ type: "dns" as const, value })),
      ...(spec.ips ?? []).map((value) => ({ type: "ip" as const, value })),
    ];
    const { serialNumber = nextSerial() } = spec;
    const certificate = await x509.X509CertificateGenerator.create({
      serialNumber,
      subject: nameOf(spec),
      issuer: this.#name,
      ...timesOf(spec),
      signingAlgorithm: signing,
      publicKey: keys.publicKey,
      signingKey: this.#keys.privateKey,
      extensions: [
        new x509.BasicConstraintsExtension(false, undefined, true),
        usages(spec.usage),
        ...(spec.keyUsage === undefined ? [] : [keyUses(spec.keyUsage)]),
        ...(names.length > 0 ? [new x509.SubjectAlternativeNameExtension(names)] : []),
        await x509.AuthorityKeyIdentifierExtension.create(this.#keys.publicKey),
      ],
    });
    return { cert: certificate.toString("pem"), key: await pemOfKey(keys.privateKey), serialNumber };
  }

  /** Returns a DER-encoded CRL. */
  async revoke(serialNumbers: readonly string[]): Promise<Uint8Array> {
    const crl = await x509.X509CrlGenerator.create({
      issuer: this.#name,
      thisUpdate: new Date(Date.now() - dayMs),
      nextUpdate: new Date(Date.now() + 365 * dayMs),
      entries: serialNumbers.map((serialNumber) => ({ serialNumber, revocationDate: new Date() })),
      signingAlgorithm: signing,
      signingKey: this.#keys.privateKey,
    });
    return new Uint8Array(crl.rawData);
  }
}

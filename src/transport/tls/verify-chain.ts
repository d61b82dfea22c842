/**
 * Verifies a certificate chain by the rules of Go's crypto/x509, which etcd uses. The runtimes are stricter
 * in some cases: OpenSSL and BoringSSL do not recognize the "any" extended key usage, and rustls does not
 * accept a leaf as its own trust anchor. Chains that the runtime accepts are trusted. Those it rejects are
 * verified here from a trusted CA down to the leaf: signatures, validity periods, names, CA flags, path
 * lengths and key usages.
 */
import type { X509Certificate } from "node:crypto";
import { type CertificateFields, fieldsOf, keyUsageBit, oid } from "./certificate-fields.ts";

/** A certificate with its parsed fields. */
export interface ParsedCertificate {
  readonly certificate: X509Certificate;
  readonly fields: CertificateFields;
}

/**
 * Parses a certificate.
 * @throws Error if it is malformed.
 */
export const parseCertificate = (certificate: X509Certificate): ParsedCertificate => ({
  certificate,
  fields: fieldsOf(certificate),
});

export interface ChainOptions {
  /** The trust anchors. Each is trusted regardless of who signed it. */
  readonly trustAnchors: readonly ParsedCertificate[];
  /** The extended key usage that the peer needs. */
  readonly usage: "clientAuth" | "serverAuth";
  readonly nowMs: number;
  /** Whether the runtime has already verified name and policy constraints. */
  readonly areConstraintsVerified?: boolean;
}

const unknownAuthority = "x509: certificate signed by unknown authority";
const expiredError = "x509: certificate has expired or is not yet valid";
const incompatibleUsageError = "x509: certificate specifies an incompatible key usage";

/**
 * Maximum number of signatures verified per chain; Go allows 100. The peer chooses how many certificates to
 * send, and verifying one P-521 signature blocks the event loop for 1.4 ms (measured on Bun; P-256 takes 0.06
 * ms).
 */
const signatureChecksMax = 6;
const rsaBitsMin = 1024;

/** RSA and ECDSA with SHA-256, SHA-384 or SHA-512, and Ed25519. As in Go, SHA-1 is rejected. */
const signatureAlgorithms: ReadonlySet<string> = new Set([
  "2a864886f70d01010b",
  "2a864886f70d01010c",
  "2a864886f70d01010d",
  "2a8648ce3d040302",
  "2a8648ce3d040303",
  "2a8648ce3d040304",
  "2b6570",
]);

const rsaPss = "2a864886f70d01010a";
/**
 * The RSASSA-PSS parameters that Go accepts: SHA-256, SHA-384 or SHA-512, MGF1 with the same hash, and a salt
 * of the hash's size.
 */
const rsaPssParameters = Object.entries({ "01": "20", "02": "30", "03": "40" }).map(
  ([algorithm, saltBytes]) => {
    const hash = `30..06096086480165030402${algorithm}(0500)?`;
    return new RegExp(`^a0..${hash}a1..30..06092a864886f70d010108${hash}a2030201${saltBytes}$`);
  },
);

function isSecureAlgorithm({ signatureAlgorithm, signatureParameters }: CertificateFields): boolean {
  if (signatureAlgorithm !== rsaPss) return signatureAlgorithms.has(signatureAlgorithm);
  return rsaPssParameters.some((pattern) => pattern.test(signatureParameters));
}

/** Extensions that may be critical, because they are checked here or impose no requirement. */
const handledExtensions: ReadonlySet<string> = new Set([
  oid.keyUsage,
  oid.subjectAltName,
  oid.basicConstraints,
  oid.crlDistributionPoints,
  oid.certificatePolicies,
  oid.extendedKeyUsage,
]);

/**
 * Extensions that only the runtime can check. A CA that has one is accepted only if the runtime accepted the
 * chain.
 */
const runtimeOnlyExtensions: readonly string[] = [
  oid.nameConstraints,
  oid.policyConstraints,
  oid.inhibitAnyPolicy,
];

/**
 * Verifies the first certificate of `presented`, using the rest as intermediates. Returns Go's error message,
 * or undefined if it is valid.
 */
export function chainVerificationError(
  presented: readonly X509Certificate[],
  options: ChainOptions,
): string | undefined {
  const [leaf, ...intermediates] = presented.map(parseCertificate);
  return leaf === undefined ? unknownAuthority : new ChainBuilder(options, leaf, intermediates).verify();
}

/**
 * Searches from the trust anchors down to the leaf, so that signatures are verified only with keys that are
 * already trusted. An untrusted peer therefore cannot choose an expensive key.
 */
class ChainBuilder {
  readonly #options: ChainOptions;
  readonly #leaf: ParsedCertificate;
  readonly #presented: readonly ParsedCertificate[];
  #signatureChecks = 0;

  constructor(options: ChainOptions, leaf: ParsedCertificate, intermediates: readonly ParsedCertificate[]) {
    this.#options = options;
    this.#leaf = leaf;
    // A trusted certificate starts a path of its own. Trying it as an intermediate too would only use up
    // signature checks.
    const isTrusted = (candidate: ParsedCertificate) =>
      options.trustAnchors.some((anchor) => isSame(anchor, candidate));
    this.#presented = [leaf, ...intermediates.filter((candidate) => !isTrusted(candidate))];
  }

  verify(): string | undefined {
    const error = this.#checkCertificate(this.#leaf);
    if (error !== undefined) return error;

    const { trustAnchors } = this.#options;
    const isLeafTrusted = trustAnchors.some((anchor) => isSame(anchor, this.#leaf));
    if (isLeafTrusted) return this.#checkUsage([this.#leaf]);

    const keyIds = new Set(this.#presented.map((candidate) => candidate.fields.authorityKeyId));
    const isLikely = ({ fields }: ParsedCertificate) => keyIds.has(fields.keyId);
    return tryCandidates(trustAnchors, isLikely, (anchor) => this.#extendPath([anchor]));
  }

  /**
   * Extends the path `signers` with each certificate that its last element issued, recursing until it reaches
   * the leaf.
   */
  #extendPath(signers: readonly ParsedCertificate[]): string | undefined {
    const signer = signers.at(-1)!;
    const { subject, keyId } = signer.fields;
    const isOnPath = (candidate: ParsedCertificate) => signers.some((other) => isSame(other, candidate));
    const issued = this.#presented.filter(
      (candidate) => candidate.fields.issuer.equals(subject) && !isOnPath(candidate),
    );
    if (issued.length === 0) return unknownAuthority;

    const error = this.#checkIssuer(signer, signers.length === 1);
    if (error !== undefined) return error;

    const isLikely = ({ fields }: ParsedCertificate) => fields.authorityKeyId === keyId;
    return tryCandidates(issued, isLikely, (signed) => {
      const signatureError = this.#checkSignature(signed, signer);
      if (signatureError !== undefined) return signatureError;

      const chain = [...signers, signed];
      if (signed !== this.#leaf) return this.#extendPath(chain);
      return checkPathLength(chain) ?? this.#checkUsage(chain);
    });
  }

  #checkIssuer(signer: ParsedCertificate, isTrusted: boolean): string | undefined {
    const error = this.#checkCertificate(signer);
    if (error !== undefined) return error;

    const { version, isCa, keyUsage = keyUsageBit.certSign, extensions } = signer.fields;
    // Certificates before version 3 have no CA flag.
    const countsAsCa = isCa || (isTrusted && version < 3);
    const maySign = (keyUsage & keyUsageBit.certSign) !== 0;
    if (!countsAsCa || !maySign) return "x509: certificate is not authorized to sign other certificates";

    const hasConstraints = runtimeOnlyExtensions.some((name) => extensions.has(name));
    if (hasConstraints && !this.#options.areConstraintsVerified) {
      return "x509: the CA's name or policy constraints cannot be checked";
    }
    return undefined;
  }

  #checkSignature(signed: ParsedCertificate, signer: ParsedCertificate): string | undefined {
    if (!isSecureAlgorithm(signed.fields)) {
      return "x509: cannot verify signature: insecure or unknown algorithm";
    }

    this.#signatureChecks++;
    if (this.#signatureChecks > signatureChecksMax) return "x509: signature check attempts limit reached";

    return signed.certificate.verify(signer.certificate.publicKey) ? undefined : unknownAuthority;
  }

  #checkCertificate({ certificate, fields }: ParsedCertificate): string | undefined {
    const { nowMs } = this.#options;
    // Test for validity instead of expiry, so that an unparsable date (NaN) fails.
    const isCurrent = Date.parse(certificate.validFrom) <= nowMs && nowMs <= Date.parse(certificate.validTo);
    if (!isCurrent) return expiredError;

    for (const [name, isCritical] of fields.extensions) {
      const isKnown = handledExtensions.has(name) || runtimeOnlyExtensions.includes(name);
      if (isCritical && !isKnown) return "x509: unhandled critical extension";
    }

    const bits = certificate.publicKey.asymmetricKeyDetails?.modulusLength;
    return bits !== undefined && bits < rsaBitsMin ? "x509: RSA key is too small" : undefined;
  }

  /**
   * Every certificate in the chain must allow the required usage or any usage, or have no extended key usage.
   */
  #checkUsage(chain: readonly ParsedCertificate[]): string | undefined {
    const allowed: readonly string[] = [oid.anyUsage, oid[this.#options.usage]];
    const allowsUsage = ({ fields: { extendedUsages } }: ParsedCertificate) =>
      extendedUsages.length === 0 || extendedUsages.some((usage) => allowed.includes(usage));
    return chain.every(allowsUsage) ? undefined : incompatibleUsageError;
  }
}

const isSame = (one: ParsedCertificate, other: ParsedCertificate): boolean =>
  one.fields.der.equals(other.fields.der);

/**
 * Returns undefined if `verify` accepts any candidate. Otherwise returns an error, preferring a specific one
 * to "unknown authority". Candidates with a matching key identifier are tried first, because a re-keyed CA
 * often keeps its name.
 */
function tryCandidates(
  candidates: readonly ParsedCertificate[],
  isLikely: (candidate: ParsedCertificate) => boolean,
  verify: (candidate: ParsedCertificate) => string | undefined,
): string | undefined {
  const likely = candidates.filter(isLikely);
  const others = candidates.filter((candidate) => !isLikely(candidate));

  let error = unknownAuthority;
  for (const candidate of [...likely, ...others]) {
    const found = verify(candidate);
    if (found === undefined) return undefined;
    if (error === unknownAuthority) error = found;
  }
  return error;
}

/** Checks the path length constraints of `chain`, which runs from the trust anchor to the leaf. */
function checkPathLength(chain: readonly ParsedCertificate[]): string | undefined {
  for (const [at, { fields }] of chain.entries()) {
    // Neither this certificate nor the leaf counts.
    const intermediatesBelow = chain.length - at - 2;
    if (fields.pathLength !== undefined && intermediatesBelow > fields.pathLength) {
      return "x509: too many intermediates for path length constraint";
    }
  }
  return undefined;
}

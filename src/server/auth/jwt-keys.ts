/** Loads the JWT signing and verification keys as etcd does: PEM files, or raw bytes for HMAC methods. */

import { createPrivateKey, createPublicKey, type KeyObject, X509Certificate } from "node:crypto";
import { type CryptoKey, importPKCS8, importSPKI } from "jose";
import { noBytes } from "../../lib/bytes.ts";
import { messageOf } from "../../lib/caught.ts";
import { errnoMessage } from "../../lib/errno-message.ts";
import { type KeyFiles, TokenOptionsError, tokenErrorMessages } from "./token-options.ts";

/** The signing methods that etcd supports, and the key type of each. */
const families: Readonly<Record<string, Family>> = {
  RS256: "RSA",
  RS384: "RSA",
  RS512: "RSA",
  PS256: "RSA",
  PS384: "RSA",
  PS512: "RSA",
  ES256: "ECDSA",
  ES384: "ECDSA",
  ES512: "ECDSA",
  EdDSA: "Ed25519",
  HS256: "HMAC",
  HS384: "HMAC",
  HS512: "HMAC",
};
type Family = "RSA" | "ECDSA" | "Ed25519" | "HMAC";

const keyType: Readonly<Record<Exclude<Family, "HMAC">, string>> = {
  RSA: "rsa",
  ECDSA: "ec",
  Ed25519: "ed25519",
};
const publicLabels = ["PUBLIC KEY", "CERTIFICATE", "RSA PUBLIC KEY"];
const privateLabels = ["PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY"];

type JwtKey = CryptoKey | Uint8Array;

export interface JwtKeys {
  readonly method: string;
  readonly verify: JwtKey;
  /** With a cluster secret: all accepted keys, oldest first. */
  readonly derived?: readonly Uint8Array[];
  /** Undefined when tokens are only verified. */
  readonly sign: JwtKey | undefined;
}

export interface JwtKeySettings {
  readonly method: string;
  readonly publicPath: string | undefined;
  readonly privatePath: string | undefined;
}

export const isSignMethod = (method: string): boolean => Object.hasOwn(families, method);

/** Whether the settings name no file from which their method could get a key. */
export function lacksKeyFile({ method, publicPath, privatePath }: JwtKeySettings): boolean {
  const verifyPath = families[method] === "HMAC" ? privatePath : (publicPath ?? privatePath);
  return verifyPath === undefined;
}

/** The error names the setting and not its value, which may be the key itself instead of a path. */
async function readKey(files: KeyFiles, setting: string, path: string | undefined): Promise<Uint8Array> {
  if (path === undefined) return noBytes;
  return files.read(path).catch((error: Error) => {
    throw new Error(`cannot read the ${setting} file: ${errnoMessage(error).replaceAll(path, "...")}`);
  });
}

/** Rejects with a `TokenOptionsError` for invalid keys, or an `Error` for an unreadable file. */
export async function loadJwtKeys(settings: JwtKeySettings, files: KeyFiles): Promise<JwtKeys> {
  const { method, publicPath, privatePath } = settings;
  if (files.derive) {
    const derived = await files.derive();
    return { method, sign: derived[0], verify: derived[0]!, derived };
  }
  const publicBytes = await readKey(files, "pub-key", publicPath);
  const privateBytes = await readKey(files, "priv-key", privatePath);
  const family = families[method]!;
  if (family === "HMAC") {
    if (privateBytes.length === 0) throw new TokenOptionsError(tokenErrorMessages.missingKey);
    return { method, verify: privateBytes, sign: privateBytes };
  }
  const privateKey = privateBytes.length === 0 ? undefined : parsePrivate(privateBytes, family);
  const publicKey = publicBytes.length === 0 ? undefined : parsePublic(publicBytes, family);
  if (privateKey && publicKey && spki(createPublicKey(privateKey)) !== spki(publicKey)) {
    throw new TokenOptionsError(tokenErrorMessages.keyMismatch);
  }
  const verifyKey = publicKey ?? (privateKey && createPublicKey(privateKey));
  if (!verifyKey) throw new TokenOptionsError(tokenErrorMessages.missingKey);
  checkStrength(verifyKey);
  try {
    return {
      method,
      verify: await importSPKI(spki(verifyKey), method),
      sign: privateKey && (await importPKCS8(pkcs8(privateKey), method)),
    };
  } catch (error) {
    // The key's curve does not match the signing method.
    throw new TokenOptionsError(`key is invalid for ${method}: ${messageOf(error)}`);
  }
}

/** The minimum that RFC 7518, section 3.3, and current libraries require. */
const rsaBitsMin = 2048;

function parsePrivate(bytes: Uint8Array, family: Exclude<Family, "HMAC">): KeyObject {
  const { block } = pemBlock(bytes, privateLabels);
  const key = parsed(() => createPrivateKey(block));
  if (key.asymmetricKeyType !== keyType[family]) {
    throw new TokenOptionsError(`key is not a valid ${family} private key`);
  }
  return key;
}

function parsePublic(bytes: Uint8Array, family: Exclude<Family, "HMAC">): KeyObject {
  const { label, block } = pemBlock(bytes, publicLabels);
  const key = parsed(() =>
    label === "CERTIFICATE" ? new X509Certificate(block).publicKey : createPublicKey(block),
  );
  if (key.asymmetricKeyType !== keyType[family]) {
    throw new TokenOptionsError(`key is not a valid ${family} public key`);
  }
  return key;
}

/**
 * Returns the first PEM block with one of `labels`. A private key block is never accepted as a public key.
 */
function pemBlock(bytes: Uint8Array, labels: readonly string[]): { label: string; block: string } {
  const text = new TextDecoder().decode(bytes);
  const blocks = [...text.matchAll(/-----BEGIN ([A-Z0-9 ]+)-----[^-]+-----END \1-----/g)];
  const found = blocks.find(([, label]) => labels.includes(label!));
  if (found) return { label: found[1]!, block: found[0] };
  if (blocks.length === 0) {
    throw new TokenOptionsError("invalid key: Key must be a PEM encoded PKCS1 or PKCS8 key");
  }
  throw new TokenOptionsError(`invalid key: found ${blocks[0]![1]}, need ${labels.join(" or ")}`);
}

function parsed(parse: () => KeyObject): KeyObject {
  try {
    return parse();
  } catch (cause) {
    throw new TokenOptionsError(`invalid key: ${(cause as Error).message}`);
  }
}

function checkStrength(key: KeyObject): void {
  const bits = key.asymmetricKeyDetails?.modulusLength;
  if (key.asymmetricKeyType !== "rsa" || bits === undefined || bits >= rsaBitsMin) return;
  throw new TokenOptionsError(`key is invalid: ${bits} bits, but RSA keys must have at least ${rsaBitsMin}`);
}

const spki = (key: KeyObject): string => key.export({ type: "spki", format: "pem" }) as string;
const pkcs8 = (key: KeyObject): string => key.export({ type: "pkcs8", format: "pem" }) as string;

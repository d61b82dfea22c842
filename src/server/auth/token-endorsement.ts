/**
 * While a cluster secret is rotated, the previous key signs a token, because some members have no other. The
 * current key endorses it in the header, so that it outlasts the retirement of the previous one. All keys are
 * for HS256.
 */
import { createHmac, timingSafeEqual } from "node:crypto";

const macOf = (key: Uint8Array, text: string): string =>
  createHmac("sha256", key).update(text).digest("base64url");

/** A signature covers two parts with a dot between them, so neither can be mistaken for the other. */
const endorsementOf = (key: Uint8Array, encodedClaims: string): string => macOf(key, `next ${encodedClaims}`);

/** Returns the header fields with which `key` endorses a token that has these claims. */
export const endorse = (key: Uint8Array, claims: object): { next: string } => ({
  next: endorsementOf(key, Buffer.from(JSON.stringify(claims)).toString("base64url")),
});

/** Whether `key` has signed or endorsed the token's claims. Expiry is not checked. */
export function isVouchedFor(token: string, key: Uint8Array): boolean {
  const [header = "", claims = "", signature = ""] = token.split(".");
  if (isEqual(signature, macOf(key, `${header}.${claims}`))) return true;

  const [, endorsement = ""] = /"next":"([\w-]+)"/.exec(Buffer.from(header, "base64url").toString()) ?? [];
  return isEqual(endorsement, endorsementOf(key, claims));
}

function isEqual(given: string, expected: string): boolean {
  const a = Buffer.from(given);
  const b = Buffer.from(expected);
  return a.length === b.length && timingSafeEqual(a, b);
}

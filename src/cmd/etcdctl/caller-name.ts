/** The user as whom a command acts. etcd has no call that tells it. */
import { X509Certificate } from "node:crypto";
import type { ClientOptions } from "../../client/client.ts";

/** Returns "" without credentials, and undefined for a token that does not show its user. */
export function callerName({ user, token, tls }: ClientOptions): string | undefined {
  if (typeof token === "string") return userOfToken(token);
  if (user?.password) return user.name;
  if (!tls?.cert) return "";

  const names = new X509Certificate(tls.cert as string).toLegacyObject().subject.CN ?? "";
  // Of several common names, Go takes the last.
  return [names].flat().at(-1);
}

function userOfToken(token: string): string | undefined {
  try {
    const { username } = JSON.parse(Buffer.from(token.split(".")[1] ?? "", "base64url").toString());
    return typeof username === "string" ? username : undefined;
  } catch {
    return undefined;
  }
}

/** Words errors for the user. The texts have no final period, because callers embed them in sentences. */
import { ClientError } from "../client/client-error.ts";
import type { ErrorReason } from "../codec/errors/reasons.ts";
import { messageOf } from "../lib/caught.ts";

const loginText = "you were not logged in. Log in, and try again";

/** The errors whose text in etcd does not tell a user what is wrong. */
const texts: Readonly<Partial<Record<ErrorReason, string>>> = {
  noLeader: "this requires a leader, and the member cannot reach one",
  userEmpty: loginText,
  invalidAuthToken: loginText,
  authOldRevision: loginText,
  authFailed: "wrong user or password",
  noPasswordUser: "this user has no password, and needs a client certificate",
  permissionDenied: "none of your roles permits this",
  invalidAuthMgmt:
    "a grant needs a key, and the user root and the role root must stay while authentication is on",
  futureRev: "that revision does not exist yet",
  compacted: "that revision has been compacted",
  noSpace: "the database has reached its quota, or its disk is full",
  emptyKey: "a key cannot be empty",
  leaseNotFound: "the lease has ended",
  unhealthy: "the cluster refuses this until its members have been connected for a few seconds",
};

const socketErrors: Readonly<Record<string, string>> = {
  EPIPE: "the connection was closed",
  ECONNRESET: "the connection was reset",
  ECONNREFUSED: "the connection was refused",
  ETIMEDOUT: "the connection timed out",
  EHOSTUNREACH: "the host is unreachable",
  ENETUNREACH: "the network is unreachable",
  ENOTFOUND: "the host name is unknown",
};

/** Rewords a text from the server, which may quote an error of its connection to another member. */
export const serverText = (text: string): string =>
  text
    .replace(/^(?:etcdserver|etclite): (?:mvcc: )?/, "")
    .replace(/^bcrypt: password length exceeds/, "the password is longer than")
    .replaceAll(
      /\b(?:(?:read|write|connect|getaddrinfo) )?(E[A-Z]+)\b/g,
      (whole, code: string) => socketErrors[code] ?? whole,
    );

/** Returns the text to show for any caught value. */
export function errorText(error: unknown): string {
  // This is how browsers report a failed `fetch` or `import()`, each in its own words.
  if (error instanceof TypeError) return "a request has failed. Reload the page once the member responds";

  const hasKnownReason = error instanceof ClientError && error.reason !== undefined;
  return hasKnownReason ? clientErrorText(error) : messageOf(error);
}

export const clientErrorText = ({ reason, text }: ClientError): string =>
  (reason && texts[reason]) ?? serverText(text);

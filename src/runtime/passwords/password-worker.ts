/**
 * The worker thread that hashes and compares passwords, one job at a time. bcrypt deliberately takes tens of
 * milliseconds, which is too long for the event loop.
 *
 * All runtimes use `bcryptjs`. Bun's built-in bcrypt is 10% faster, but unlike etcd it rejects empty
 * passwords and pre-hashes long ones.
 *
 * The thread keeps the default priority. A lower one also yields to other processes, so logins time out on a
 * busy host.
 */
import { timingSafeEqual } from "node:crypto";
import { genSaltSync, hashSync } from "bcryptjs";
import { connectToParent } from "../start-worker.ts";
import type { PasswordReply, PasswordRequest } from "./password-thread.ts";

/**
 * Matches a bcrypt hash: version, cost, salt and checksum. Go's bcrypt ignores the version's letter, which
 * may also be absent.
 */
const shape = /^\$2[^$]?\$(\d\d)\$([./A-Za-z0-9]{22})([./A-Za-z0-9]{31})$/s;
const costMin = 4;
const costMax = 31;

function hash(password: string, cost: number): string {
  return hashSync(password, genSaltSync(cost).replace(/^\$2b/, "$2a"));
}

/** As in Go's bcrypt, only the first 72 bytes of a password count, and a malformed hash matches nothing. */
function matches(password: string, hashed: string): boolean {
  const [, cost, salt, sum] = shape.exec(hashed) ?? [];
  if (sum === undefined || Number(cost) < costMin || Number(cost) > costMax) return false;
  const computed = hashSync(password, `$2a$${cost}$${salt}`);
  return timingSafeEqual(Buffer.from(computed.slice(-sum.length)), Buffer.from(sum));
}

const send = connectToParent<PasswordRequest, PasswordReply>(({ id, work }) => {
  const result = work.kind === "hash" ? hash(work.password, work.cost) : matches(work.password, work.hash);
  send({ id, result });
});

/** `cert issue`. */
import { X509Certificate } from "node:crypto";
import { join, resolve } from "node:path";
import { addCertificate, revokeCertificate, trustStatus } from "../../../client/methods/admin.ts";
import { messageOf } from "../../../lib/caught.ts";
import { retiredOnHost } from "../../../server/trust/trust-record.ts";
import { listEntryOf } from "../../../transport/tls/client-certificates.ts";
import { type IsRetired, issueFromSecret } from "../../../transport/tls/cluster-secret.ts";
import { lastMs, plausibleFromMs } from "../../../transport/tls/issue.ts";
import type { IssuedPems } from "../../../transport/tls/tls-settings.ts";
import type { CtlCall } from "../call.ts";
import { badArguments, orExit } from "../exit.ts";
import { createFiles } from "../host-files.ts";

/** Enough for a member that has just been started, and for an election. */
const defaultTimeoutMs = 15_000;

interface Order {
  readonly secretFile: string;
  readonly user: string;
  /** Unix time. */
  readonly untilMs: number;
  readonly dir: string;
}

export async function issue(call: CtlCall): Promise<undefined> {
  const { flags, args } = call;
  const [user = ""] = args;
  if (args.length !== 1) badArguments("cert issue needs one user");
  checkUserName(user);

  await call.prepare();
  const secretFile = flags.string("cluster-secret-file");
  if (secretFile === "") {
    badArguments(
      "cert issue needs the cluster secret: run it on a member's host as the user who ran `etclite init` or `join`, or set --cluster-secret-file",
    );
  }

  const untilMs = expiryAfter(Number(flags.int("days")));
  const dir = resolve(flags.string("out") || user);
  const order = { secretFile, user, untilMs, dir };

  const isOffline = flags.bool("offline");
  await orExit(isOffline ? issueOffline(order) : issueAndAdd(order, call));

  const expires = new Date(untilMs).toISOString();
  const lines = [`Wrote ca.crt, ${user}.crt, ${user}.key to ${dir}, valid until ${expires.slice(0, 10)}.\n`];
  if (isOffline)
    lines.push(`To make the cluster accept it: etclite ctl cert add ${join(dir, `${user}.crt`)}\n`);
  if (user !== "root")
    lines.push(`If the user does not exist yet: etclite ctl user add ${user} --no-password --grant PREFIX\n`);
  await call.report(lines.join(""), { user, dir, expires });
}

/** The name becomes part of a file name, beside ca.crt. */
function checkUserName(user: string): void {
  const isValid = /^\w[\w.:@-]{0,63}$/.test(user) && user.toLowerCase() !== "ca";
  if (isValid) return;

  badArguments(
    `invalid user name ${JSON.stringify(user)}: expected up to 64 letters, digits and any of "_.:@-", and not "ca"`,
  );
}

/** Returns Unix time in milliseconds. With 0 days, the certificate is valid for as long as possible. */
function expiryAfter(days: number): number {
  if (days < 0) badArguments(`--days must not be negative, but is ${days}`);
  if (days === 0) return lastMs;

  if (Date.now() < plausibleFromMs) {
    badArguments(`this host's clock shows ${new Date().toISOString()}: set it, or use --days 0`);
  }
  return Math.min(Date.now() + days * 86_400_000, lastMs);
}

const issueFor = ({ secretFile, user, untilMs }: Order, isRetired: IsRetired): Promise<IssuedPems> =>
  issueFromSecret(secretFile, "client", { name: { CN: user }, usages: ["clientAuth"], untilMs }, isRetired);

function writeFiles({ user, dir }: Order, { ca, cert, key }: IssuedPems): Promise<void> {
  const files = [
    { name: "ca.crt", text: ca.join(""), isPublic: true },
    { name: `${user}.crt`, text: cert, isPublic: true },
    { name: `${user}.key`, text: key },
  ];
  return createFiles(dir, files, "choose another --out");
}

async function issueOffline(order: Order): Promise<void> {
  const isRetired = await retiredOnHost(order.secretFile);
  await writeFiles(order, await issueFor(order, isRetired));
}

/**
 * The files are written last, so an interruption leaves at most a listed certificate whose key no longer
 * exists.
 */
async function issueAndAdd(order: Order, call: CtlCall): Promise<void> {
  const isRecorded = await retiredOnHost(order.secretFile);
  const clientOptions = await call.clientOptions();
  const client = await call.connect(clientOptions);

  const hasTimeout = call.flags.isGiven("command-timeout");
  const timeoutMs = hasTimeout ? call.flags.durationMs("command-timeout") : defaultTimeoutMs;
  const options = { timeoutMs, failsOver: true };
  const explain = (cause: unknown): never => {
    throw new Error(
      `cannot add the certificate to the cluster at ${clientOptions.endpoints.join()}: ${messageOf(cause)}. Check \`etclite ctl status\`, set --endpoints, or use --offline`,
    );
  };

  try {
    const { retired } = await client.unary(trustStatus, {}, options).catch(explain);
    const issued = await issueFor(
      order,
      (id) => isRecorded(id) || retired.some((secret) => secret.id === id),
    );
    const certificate = listEntryOf(new X509Certificate(issued.cert));
    await client.unary(addCertificate, { certificate }, options).catch(explain);

    await writeFiles(order, issued).catch(async (error: unknown) => {
      await client.unary(revokeCertificate, { serial: certificate.serial }, options).catch(() => {});
      throw error;
    });
  } finally {
    client.close();
  }
}

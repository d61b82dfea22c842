/** `etclite utl cert`. */
import { X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { Client } from "../../client/client.ts";
import { addCertificate, revokeCertificate, trustStatus } from "../../client/methods/admin.ts";
import { messageOf } from "../../lib/caught.ts";
import { retiredOnHost } from "../../server/trust/trust-record.ts";
import { issueForCtl, listEntryOf } from "../../transport/tls/client-certificates.ts";
import { type IsRetired, issueFromSecret } from "../../transport/tls/cluster-secret.ts";
import { lastMs, plausibleFromMs } from "../../transport/tls/issue.ts";
import type { IssuedPems } from "../../transport/tls/tls-settings.ts";
import { endpointsOf, readHostConfig } from "../etcdctl/host-config.ts";
import type { CommandCall } from "../flags/command.ts";
import { configFileOf } from "./configure-host.ts";
import { createFiles } from "./files.ts";
import { readSettings } from "./input.ts";

/** Enough for a member that has just been started, and for an election. */
const timeoutMs = 15_000;

interface Order {
  readonly secretFile: string;
  readonly user: string;
  /** Unix time. */
  readonly untilMs: number;
  readonly dir: string;
}

export async function cert(call: CommandCall): Promise<void> {
  const { flags, args, output } = call;
  const [user = ""] = args;
  checkUserName(user);

  const untilMs = expiryAfter(Number(flags.int("days")));
  const secretFile = flags.string("cluster-secret-file") || String(readSettings(call)["cluster-secret-file"]);
  const dir = resolve(flags.string("out") || user);
  const order = { secretFile, user, untilMs, dir };

  const isOffline = flags.bool("offline");
  if (isOffline) await writeFiles(order, await issueFor(order, await retiredOnHost(secretFile)));
  else await issueAndAdd(order, await endpointsFor(call));

  const until = new Date(untilMs).toISOString().slice(0, 10);
  output.out(`Wrote ca.crt, ${user}.crt, ${user}.key to ${dir}, valid until ${until}.\n`);
  if (isOffline)
    output.out(`To make the cluster accept it: etclite ctl cert add ${join(dir, `${user}.crt`)}\n`);
  if (user !== "root")
    output.out(`If the user does not exist yet: etclite ctl user add ${user} --no-password --grant PREFIX\n`);
}

/** The name becomes part of a file name, beside ca.crt. */
function checkUserName(user: string): void {
  const isValid = /^\w[\w.:@-]{0,63}$/.test(user) && user.toLowerCase() !== "ca";
  if (isValid) return;

  throw new Error(
    `invalid user name ${JSON.stringify(user)}: expected up to 64 letters, digits and any of "_.:@-", and not "ca"`,
  );
}

/** Returns Unix time in milliseconds. With 0 days, the certificate is valid for as long as possible. */
function expiryAfter(days: number): number {
  if (days < 0) throw new Error(`--days must not be negative, but is ${days}`);
  if (days === 0) return lastMs;

  if (Date.now() < plausibleFromMs) {
    throw new Error(`this host's clock shows ${new Date().toISOString()}: set it, or use --days 0`);
  }
  return Math.min(Date.now() + days * 86_400_000, lastMs);
}

async function endpointsFor(call: CommandCall): Promise<readonly string[]> {
  const given = call.flags.string("endpoints");
  if (given !== "") return given.split(",");

  const hasOnlySecret = call.flags.isGiven("cluster-secret-file") && !call.flags.isGiven("config-file");
  if (hasOnlySecret && !existsSync(configFileOf(call))) return ["https://127.0.0.1:2379"];
  return endpointsOf(readHostConfig(configFileOf(call)));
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

/** The files are written last, so an interruption leaves at most a listed certificate whose key no longer exists. */
async function issueAndAdd(order: Order, endpoints: readonly string[]): Promise<void> {
  const isRecorded = await retiredOnHost(order.secretFile);
  const client = new Client({ endpoints, tls: await issueForCtl(order.secretFile, isRecorded) });
  const options = { timeoutMs, failsOver: true };
  const explain = (cause: unknown): never => {
    throw new Error(
      `cannot add the certificate to the cluster at ${endpoints.join()}: ${messageOf(cause)}. Check \`etclite ctl status\`, set --endpoints, or use --offline`,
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

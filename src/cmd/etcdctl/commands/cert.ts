/** `cert list`, `cert revoke` and `cert add`. */

import { X509Certificate } from "node:crypto";
import { addCertificate, revokeCertificate, trustStatus } from "../../../client/methods/admin.ts";
import { messageOf } from "../../../lib/caught.ts";
import { printable, printableJson, printableLines } from "../../../lib/printable.ts";
import { shellWord } from "../../../lib/shell-word.ts";
import { readBytes } from "../../../runtime/files/read-user-file.ts";
import { listEntryOf } from "../../../transport/tls/client-certificates.ts";
import type { CtlCall } from "../call.ts";
import { badArguments, Exit, ExitCode, orExit } from "../exit.ts";

export async function list(call: CtlCall): Promise<undefined> {
  if (call.args.length > 0) badArguments("cert list takes no arguments");
  const client = await call.client();
  const { certificates } = await orExit(client.unary(trustStatus, {}, call.timeout));

  const rows = certificates
    .map(({ expires_ms, ...names }) => ({ ...names, expires: new Date(Number(expires_ms)).toISOString() }))
    .sort((a, b) => (`${a.user} ${a.expires}` < `${b.user} ${b.expires}` ? -1 : 1));
  if (call.format === "json") {
    call.io.out(`${printableJson(JSON.stringify({ certificates: rows }))}\n`);
    return;
  }

  for (const { serial, user, secret_id, expires, status } of rows) {
    const note = status === "restored" ? ", restored from a snapshot" : "";
    call.io.out(printableLines([`${serial}, ${user}, secret ${secret_id}, expires ${expires}${note}`]));
  }
}

export async function revoke(call: CtlCall): Promise<undefined> {
  const [name = ""] = call.args;
  if (call.args.length !== 1) badArguments("cert revoke needs one serial number, certificate file or user");
  const client = await call.client();
  const { certificates } = await orExit(client.unary(trustStatus, {}, call.timeout));

  const isFile = /\.(crt|pem)$/.test(name) && !certificates.some(({ user }) => user === name);
  // OpenSSL prints a serial number in upper case, with or without colons.
  const wanted = isFile ? (await readEntry(name)).serial : name.toLowerCase().replaceAll(":", "");
  const [found, ...others] = certificates.filter(({ serial, user }) => serial === wanted || user === name);
  if (found === undefined)
    throw new Exit(
      ExitCode.error,
      `no valid certificate matches ${name}: it is already revoked, or see \`etclite ctl cert list\``,
    );
  if (others.length > 0)
    throw new Exit(
      ExitCode.error,
      `${name} has ${others.length + 1} certificates: specify a serial number from \`etclite ctl cert list\``,
    );

  await orExit(client.unary(revokeCertificate, { serial: found.serial }, call.timeout));
  const advice = `To issue another: etclite ctl cert issue ${shellWord(found.user)}`;
  const text = printableLines([`Certificate ${found.serial} of ${found.user} revoked. ${advice}`]);
  await call.report(text, { serial: found.serial, user: found.user });
}

export async function add(call: CtlCall): Promise<undefined> {
  if (call.args.length === 0) badArguments("cert add needs a certificate file");
  const certificates = await Promise.all(call.args.map(readEntry));
  const client = await call.client();

  for (const certificate of certificates) {
    await orExit(client.unary(addCertificate, { certificate }, call.timeout));
    const { serial, user } = certificate;
    await call.report(`Certificate ${serial} of ${printable(user)} added\n`, { serial, user });
  }
}

async function readEntry(path: string) {
  const pem = await orExit(readBytes(path), ExitCode.badArguments);
  try {
    return listEntryOf(new X509Certificate(pem));
  } catch (error) {
    const expected = "expected the file USER.crt from `etclite ctl cert issue`";
    return badArguments(`${path}: ${expected} (${messageOf(error)})`);
  }
}

/** The implementations of commands.ts. Each rejects with a message for the operator. */
import { randomBytes } from "node:crypto";
import { existsSync, readdirSync, readFileSync, realpathSync, statSync } from "node:fs";
import { chmod, chown, rename, rm } from "node:fs/promises";
import { isIPv4 } from "node:net";
import { basename, dirname, resolve } from "node:path";
import { parse } from "yaml";
import { targetKindOf } from "../../backup/open-target.ts";
import { nodeDisk } from "../../lib/runtime/disk.ts";
import {
  decodeSecret,
  encodeSecret,
  generateSecret,
  issueFromSecret,
  readSecrets,
} from "../../transport/tls/cluster-secret.ts";
import { lastMs, plausibleFromMs } from "../../transport/tls/issue.ts";
import { readPair } from "../../transport/tls/load-material.ts";
import { processIo } from "../etcdctl/io.ts";
import type { CommandCall } from "../flags/command.ts";
import { configFileOf, configureHost, createFiles, isHostSetting } from "./configure-host.ts";
import { carriedFiles, decodeJoinToken, encodeJoinToken, isPartialJoinToken } from "./join-token.ts";

export async function init(call: CommandCall): Promise<void> {
  const { flags, args, output } = call;
  const members = args.flatMap((arg) => arg.split(",")).map(peerEntryOf);
  for (const parts of [0, 1].map((at) => members.map((member) => member.split("=")[at]))) {
    const repeated = parts.find((part, at) => parts.indexOf(part) < at);
    if (repeated)
      throw new Error(
        `${repeated} is listed twice: each member needs its own name, and its own host or port`,
      );
  }
  const peerUrls = members.map((member) => member.split("=")[1]!);
  const taken = peerUrls.find((url) =>
    peerUrls.includes(url.replace(/\d+$/, (port) => `${Number(port) + 1}`)),
  );
  if (taken) throw new Error(`two members would listen on ${taken}: each one uses PORT and the next port`);
  const [witness, witnessDir, backup] = [
    flags.string("witness"),
    flags.string("witness-dir"),
    flags.string("backup-to"),
  ];
  if (witness && members.length !== 2) throw new Error("--witness needs exactly two members");
  if (witnessDir && !witness) throw new Error("--witness-dir needs --witness");
  const setup = {
    settings: {
      "initial-cluster": members.join() || peerEntryOf(`${flags.string("name") || "etclite"}=127.0.0.1`),
      "initial-cluster-token": `etclite-${randomBytes(6).toString("hex")}`,
      "initial-cluster-state": "auto",
      "auto-compaction-retention": "24h",
      "auto-compaction-near-quota": true,
      ...(backup && { "backup-to": targetKindOf(backup) === "s3" ? backup : resolve(backup) }),
      ...(witness && { witness }),
    },
    files: {
      "cluster-secret-file": generateSecret(),
      ...(witnessDir && (await readWitnessFiles(witnessDir))),
    },
  };
  await configureHost(setup, call);
  output.err("Store a copy of the cluster secret elsewhere: backups do not contain it.\n");
  if (members.length < 2) return;
  if (members.length === 2 && !witness)
    output.err("Without --witness, two members stop when either fails.\n");
  output.err(
    'On each other host, run "etclite join" and enter this token. It gives full access to the cluster.\n',
  );
  output.out(`${encodeJoinToken(setup)}\n`);
}

/** Converts NAME=HOST[:PORT] to an entry of `initial-cluster`. */
function peerEntryOf(arg: string): string {
  const [, name, host = "", port = "2379"] =
    /^(\w[\w.-]*)=([\w.-]+|\[[\da-f:.]+\])(?::([1-9]\d*))?$/i.exec(arg) ?? [];
  const isMistyped = /^[\d.]+$/.test(host) && !isIPv4(host);
  if (name === undefined || isMistyped || Number(port) > 65_534 || host === "0.0.0.0" || host === "[::]") {
    throw new Error(
      `invalid member ${JSON.stringify(arg)}: expected NAME=HOST or NAME=HOST:PORT with an address that others can reach, such as node1=10.0.0.1 or node1=[fd00::1]`,
    );
  }
  return `${name}=https://${host}:${Number(port) + 1}`;
}

async function readWitnessFiles(dir: string): Promise<Record<string, string>> {
  const [keyName, ...others] = readdirSync(dir).filter((name) => name.endsWith(".key"));
  if (keyName === undefined || others.length > 0)
    throw new Error(
      `--witness-dir: expected ca.crt, one USER.crt and one USER.key in ${dir}, from \`etclite utl cert USER\``,
    );
  const pair = await readPair(resolve(dir, keyName.replace(/key$/, "crt")), resolve(dir, keyName));
  return {
    "witness-cacert": readFileSync(resolve(dir, "ca.crt"), "utf8"),
    "witness-cert": pair.cert,
    "witness-key": `${pair.key}\n`,
  };
}

async function readHidden(what: string): Promise<string> {
  const io = processIo();
  return process.stdin.isTTY
    ? io.promptSecret(`${what} (not shown): `)
    : Buffer.from(await io.readAll()).toString();
}

export async function join(call: CommandCall): Promise<void> {
  let token = await readHidden("Join token");
  // A token that was copied from a terminal or a message may have line breaks.
  for (let line = token; process.stdin.isTTY && line !== "" && isPartialJoinToken(token); token += line)
    line = await readHidden("Rest of the token, or Enter");
  await configureHost(decodeJoinToken(token), call);
}

export async function joinToken(call: CommandCall): Promise<void> {
  const all = readSettings(call);
  await readSecrets(String(all["cluster-secret-file"]));
  const shared = Object.entries(all).filter(([key]) => !isHostSetting(key));
  const files = shared.flatMap(([key, path]) =>
    key in carriedFiles && path ? [[key, readFileSync(String(path), "utf8")]] : [],
  );
  const settings = Object.fromEntries(shared.filter(([key]) => !(key in carriedFiles)));
  call.output.out(`${encodeJoinToken({ settings, files: Object.fromEntries(files) })}\n`);
}

function readSettings(call: CommandCall): Record<string, unknown> {
  const path = configFileOf(call);
  if (!existsSync(path))
    throw new Error(`${path} does not exist: run this on a member's host, or set --config-file`);
  const settings = parse(readFileSync(path, "utf8"), { prettyErrors: false });
  if (!settings?.["cluster-secret-file"])
    throw new Error(`${path} does not set cluster-secret-file; \`etclite init\` writes a file that does`);
  return settings;
}

export async function cert(call: CommandCall): Promise<void> {
  const {
    flags,
    args: [user = ""],
    output,
  } = call;
  if (!/^\w[\w.:@-]{0,63}$/.test(user) || user.toLowerCase() === "ca")
    throw new Error(
      `invalid user name ${JSON.stringify(user)}: expected up to 64 letters, digits and any of "_.:@-", and not "ca"`,
    );
  const days = Number(flags.int("days"));
  if (days < 0) throw new Error(`--days must not be negative, but is ${days}`);
  if (days > 0 && Date.now() < plausibleFromMs)
    throw new Error(`this host's clock shows ${new Date().toISOString()}: set it, or use --days 0`);
  const untilMs = days === 0 ? lastMs : Math.min(Date.now() + days * 86_400_000, lastMs);
  const secretFile = flags.string("cluster-secret-file") || String(readSettings(call)["cluster-secret-file"]);
  const request = { name: { CN: user }, usages: ["clientAuth"], untilMs } as const;
  const issued = await issueFromSecret(secretFile, "client", request, Number(flags.int("signer")));
  const dir = resolve(flags.string("out") || user);
  const files = [
    { name: "ca.crt", text: issued.ca.join(""), isPublic: true },
    { name: `${user}.crt`, text: issued.cert, isPublic: true },
    { name: `${user}.key`, text: issued.key },
  ];
  await createFiles(dir, files, "choose another --out");
  output.out(
    `Wrote ${files.map(({ name }) => name).join(", ")} to ${dir}, valid until ${new Date(untilMs).toISOString().slice(0, 10)}.\n`,
  );
  if (user !== "root")
    output.out(`If the user does not exist yet: etclite ctl user add ${user} --no-password --grant PREFIX\n`);
}

export async function secret({ output }: CommandCall): Promise<void> {
  output.out(generateSecret());
}

/** A step changes nothing if it is repeated, and is rejected before the previous one. */
export async function rotate(call: CommandCall): Promise<void> {
  const [step, path] = [call.args[0], String(readSettings(call)["cluster-secret-file"])];
  const lines = (await readSecrets(path)).map(encodeSecret);
  const given = decodeSecret(await readHidden("New secret"));
  if (!given) throw new Error("expected the output of `etclite utl secret` on standard input");
  const next = encodeSecret(given);
  const missed =
    step === "trust"
      ? ""
      : !lines.includes(next)
        ? "trust"
        : step === "finish" && lines[0] !== next && "sign";
  if (missed)
    throw new Error(`first run \`etclite utl rotate-secret ${missed}\` with this secret on every host`);
  const kept = [
    ...new Set(step === "trust" ? [...lines, next] : step === "sign" ? [next, ...lines] : [next]),
  ];
  const [file, { uid, gid, mode }] = [realpathSync(path), statSync(path)];
  await rm(`${file}.new`, { force: true });
  await createFiles(dirname(file), [{ name: `${basename(file)}.new`, text: kept.join("") }], "try again");
  await chown(`${file}.new`, uid, process.getuid?.() === 0 ? gid : -1);
  await chmod(`${file}.new`, mode);
  await rename(`${file}.new`, file);
  await nodeDisk.syncDir(dirname(file));
  call.output.out(`The new secret is number ${kept.indexOf(next) + 1} of ${kept.length} in ${path}.\n`);
}

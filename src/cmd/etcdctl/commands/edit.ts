/** `edit`: opens a value in an editor and writes it back unless the key was modified concurrently. */
import { spawn } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { range, txn } from "../../../client/methods/kv.ts";
import type { CtlCall } from "../call.ts";
import { badArguments, Exit, ExitCode, orExit } from "../exit.ts";
import { untilSignal } from "../signals.ts";
import { bytesOf } from "../words.ts";

const equal = 0;
const modTarget = 2;

export async function edit(call: CtlCall): Promise<undefined> {
  const { args, io } = call;
  const [arg] = args;
  if (arg === undefined || args.length !== 1) return badArguments("edit takes one key");
  const key = bytesOf(arg);
  const client = await call.client();
  const { kvs } = await orExit(client.unary(range, { key }, call.timeout));
  const [old] = kvs;
  const before = old?.value ?? new Uint8Array(0);
  // The directory and file are private to the user, because the value may be a secret.
  const dir = mkdtempSync(join(tmpdir(), "etclite-edit-"));
  const path = join(dir, "value");
  let isKept = false;
  try {
    writeFileSync(path, before, { mode: 0o600 });
    await orExit(runEditor(io.env, path));
    const value = readEdited(path, before);
    if (value === undefined) {
      await call.report("nothing changed\n", { changed: false });
      return;
    }
    const compare = [{ result: equal, target: modTarget, key, mod_revision: old?.mod_revision ?? 0n }];
    const success = [{ request_put: { key, value, ignore_lease: old !== undefined } }];
    const limits = { ...call.timeout, signal: untilSignal() };
    const { succeeded, header } = await orExit(client.unary(txn, { compare, success }, limits));
    if (!succeeded) throw new Exit(ExitCode.error, `${arg} was modified concurrently; nothing was written`);
    await call.report(`revision ${header?.revision}\n`, { changed: true, revision: header?.revision });
  } catch (error) {
    isKept = existsSync(path) && readEdited(path, before) !== undefined;
    if (isKept) io.err(`your edits are saved in ${path}\n`);
    throw error;
  } finally {
    if (!isKept) rmSync(dir, { recursive: true, force: true });
  }
}

async function runEditor(env: CtlCall["io"]["env"], path: string): Promise<void> {
  const editor = env["VISUAL"] || env["EDITOR"] || "vi";
  // Ignore Ctrl+C: the editor handles it and may keep running.
  const ignore = (): void => {};
  process.on("SIGINT", ignore);
  const status = await new Promise<number | null>((resolve, reject) => {
    const child = spawn("/bin/sh", ["-c", `${editor} "$1"`, "sh", path], { stdio: "inherit" });
    child.once("error", reject);
    child.once("exit", resolve);
  }).finally(() => process.off("SIGINT", ignore));
  if (status !== 0) throw new Error(`${editor} exited with status ${status}; nothing was written`);
}

/**
 * Returns the edited value, or undefined if it is unchanged. A trailing newline added by the editor is
 * removed.
 */
function readEdited(path: string, before: Uint8Array): Uint8Array | undefined {
  const after = readFileSync(path);
  const isAdded = before.at(-1) !== 10 && after.at(-1) === 10 && before.length > 0;
  const value = isAdded ? after.subarray(0, -1) : after;
  return Buffer.compare(value, before) === 0 ? undefined : value;
}

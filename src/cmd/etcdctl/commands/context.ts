/** `context`: lists the contexts or sets the current one. */
import { existsSync, readFileSync } from "node:fs";
import { basename, dirname } from "node:path";
import { replaceFile } from "../../../lib/disk.ts";
import { diskForOwner } from "../../../lib/runtime/files/dir-owner.ts";
import type { CtlCall } from "../call.ts";
import { contextPath, readContexts } from "../context-file.ts";
import { badArguments, Exit, ExitCode } from "../exit.ts";

export async function context({ args, io }: CtlCall): Promise<undefined> {
  const path = contextPath(io);
  if (path === undefined || !existsSync(path)) {
    throw new Exit(ExitCode.error, `context file not found: ${path ?? "no home directory"}`);
  }
  const { contexts, current } = await readContexts(path);
  const [name] = args;
  if (name === undefined) {
    for (const one of contexts.keys()) io.out(`${one === current ? "*" : " "} ${one}\n`);
    return;
  }
  if (args.length > 1) badArguments("context takes one name");
  if (!contexts.has(name))
    badArguments(`unknown context ${name}; available: ${[...contexts.keys()].join(", ")}`);
  await makeCurrent(path, name);
  io.out(`${name} is the current context\n`);
}

/** Sets `current-context` and preserves the rest of the file, including comments. */
async function makeCurrent(path: string, name: string): Promise<void> {
  const { parseDocument } = await import("yaml");
  const document = parseDocument(readFileSync(path, "utf8"));
  document.set("current-context", name);
  await replaceFile(diskForOwner(dirname(path)), dirname(path), basename(path), String(document));
}

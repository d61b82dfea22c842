/** `context`: lists the contexts or sets the current one. */
import { closeSync, existsSync, fsyncSync, openSync, readFileSync, renameSync, writeFileSync } from "node:fs";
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
  const unfinished = openSync(`${path}.new`, "w", 0o600);
  try {
    writeFileSync(unfinished, document.toString());
    // Without this, a power failure after the rename could leave an empty file.
    fsyncSync(unfinished);
  } finally {
    closeSync(unfinished);
  }
  renameSync(`${path}.new`, path);
}

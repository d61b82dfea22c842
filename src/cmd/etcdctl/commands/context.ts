/** `context`: lists the contexts or sets the current one. */

import { existsSync } from "node:fs";
import type { CtlCall } from "../call.ts";
import { writeContextFile } from "../context-document.ts";
import { contextPath, readContexts } from "../context-file.ts";
import { badArguments, Exit, ExitCode } from "../exit.ts";

export async function context({ args, io }: CtlCall): Promise<undefined> {
  const path = contextPath(io);
  if (path === undefined || !existsSync(path)) {
    throw new Exit(ExitCode.error, `context file not found: ${path ?? "no home directory"}`);
  }
  const { document, contexts, current } = await readContexts(path);
  const [name] = args;
  if (name === undefined) {
    for (const one of contexts.keys()) io.out(`${one === current ? "*" : " "} ${one}\n`);
    return;
  }
  if (args.length > 1) badArguments("context takes one name");
  if (!contexts.has(name))
    badArguments(`unknown context ${name}; available: ${[...contexts.keys()].join(", ")}`);

  document.set("current-context", name);
  await writeContextFile(path, document);
  io.out(`${name} is the current context\n`);
}

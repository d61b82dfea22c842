/** `context`: lists the contexts or sets the current one. */

import { existsSync } from "node:fs";
import type { CtlCall } from "../call.ts";
import { writeContextFile } from "../context-document.ts";
import { contextPath, readContexts } from "../context-file.ts";
import { badArguments, Exit, ExitCode } from "../exit.ts";

export async function context(call: CtlCall): Promise<undefined> {
  const { args, io } = call;
  const path = contextPath(io);
  if (path === undefined || !existsSync(path)) {
    throw new Exit(ExitCode.error, `context file not found: ${path ?? "no home directory"}`);
  }
  const { document, contexts, current } = await readContexts(path);
  const [name] = args;
  if (name === undefined) {
    const names = [...contexts.keys()];
    const lines = names.map((one) => `${one === current ? "*" : " "} ${one}\n`);
    await call.report(lines.join(""), { current: current || undefined, contexts: names });
    return;
  }
  if (args.length > 1) badArguments("context takes one name");
  if (!contexts.has(name))
    badArguments(`unknown context ${name}; available: ${[...contexts.keys()].join(", ")}`);

  document.set("current-context", name);
  await writeContextFile(path, document);
  await call.report(`${name} is the current context\n`, { current: name });
}

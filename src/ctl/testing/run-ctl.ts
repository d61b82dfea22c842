/** Runs a ctl command in-process. */
import type { CtlIo } from "../io.ts";
import { runCtl } from "../main.ts";

export interface CtlRunOptions {
  readonly input?: string;
  readonly env?: Record<string, string>;
  /** Behave as if invoked as etcdctl. */
  readonly isNamed?: boolean;
}

export interface CtlResult {
  readonly status: number;
  readonly out: string;
  readonly err: string;
}

export async function ctl(
  words: readonly string[],
  { input = "", env = {}, isNamed = false }: CtlRunOptions = {},
): Promise<CtlResult> {
  const out: Buffer[] = [];
  let err = "";
  const lines = input.split("\n");
  const io: CtlIo = {
    out: (data) => void out.push(Buffer.from(data as string)),
    err: (text) => {
      err += text;
    },
    readLine: async () =>
      lines.length === 0 ? undefined : { text: lines.shift()!, isComplete: lines.length > 0 },
    readAll: async () => Buffer.from(input),
    promptSecret: async () => "secret",
    env,
    isTerminal: false,
  };
  const status = await runCtl(words, io, { showsExtensions: !isNamed });
  return { status, out: Buffer.concat(out).toString(), err };
}

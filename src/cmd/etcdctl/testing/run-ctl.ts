/** Runs a ctl command in-process. */
import type { CtlIo } from "../io.ts";
import { type CtlOptions, runCtl } from "../main.ts";

export interface CtlRunOptions extends Pick<CtlOptions, "connectStore"> {
  readonly input?: string;
  readonly env?: Record<string, string>;
  /** Behave as if invoked as etcdctl. */
  readonly isNamed?: boolean;
  /** Keep the lines that `withoutWaitHints` removes. */
  readonly keepsWaitHints?: boolean;
  /** Behave as if stdout were a terminal. */
  readonly hasScreen?: boolean;
  /** Behave as if stderr were a terminal. */
  readonly isTerminal?: boolean;
  /** The memory that is left for the command's job. By default, 1 TiB. */
  readonly spareBytes?: number;
  /** Called after the first write to stdout. */
  readonly onOut?: () => void;
}

export interface CtlResult {
  readonly status: number;
  readonly out: string;
  readonly err: string;
}

/**
 * Removes the hints that any command prints when it has waited 700 ms for a connection, as it may on a loaded
 * host.
 */
export const withoutWaitHints = (stderr: string): string => stderr.replaceAll(/^waiting: .*\n/gm, "");

export async function ctl(
  words: readonly string[],
  {
    input = "",
    env = {},
    isNamed = false,
    keepsWaitHints = false,
    hasScreen = false,
    isTerminal = false,
    spareBytes = 2 ** 40,
    connectStore,
    onOut,
  }: CtlRunOptions = {},
): Promise<CtlResult> {
  const out: Buffer[] = [];
  let err = "";
  const lines = input.split("\n");
  const io: CtlIo = {
    out: (data) => {
      if (out.push(Buffer.from(data as string)) === 1) onOut?.();
    },
    err: (text) => {
      err += text;
    },
    readLine: async () =>
      lines.length === 0 ? undefined : { text: lines.shift()!, isComplete: lines.length > 0 },
    readAll: async () => Buffer.from(input),
    promptSecret: async () => "secret",
    spareMemory: async () => ({ bytes: () => spareBytes, makeRoom() {} }),
    env,
    isTerminal,
    screen: hasScreen ? { columns: 200, onKey: () => () => {} } : undefined,
  };
  const status = await runCtl(words, io, { showsExtensions: !isNamed, connectStore });
  return { status, out: Buffer.concat(out).toString(), err: keepsWaitHints ? err : withoutWaitHints(err) };
}

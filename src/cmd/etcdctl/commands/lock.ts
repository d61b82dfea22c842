/** `lock`: holds a lock until interrupted, or while a command runs. */
import { LeaseLostError } from "../../../client/client-error.ts";
import { Queue, QueueEntry } from "../../../client/concurrency/queue.ts";
import { Session } from "../../../client/concurrency/session.ts";
import { range } from "../../../client/methods/kv.ts";
import { aborted } from "../../../lib/aborted.ts";
import type { CtlCall } from "../call.ts";
import { badArguments, Exit, ExitCode, orExit } from "../exit.ts";
import { runChild } from "../run-child.ts";
import { untilSignal } from "../signals.ts";
import { textOf } from "../words.ts";

const leaveTimeoutMs = 5_000;

export async function lock(call: CtlCall): Promise<undefined> {
  const [name, ...command] = call.args;
  if (name === undefined) {
    return badArguments("lock takes a lock name argument and an optional command to execute");
  }
  textOf(name);
  const client = await call.client();
  const ttl = Number(call.flags.int("ttl"));
  const session = await orExit(Session.open(client, ttl > 0 ? ttl : 60));
  const signal = untilSignal();
  const mutex = await orExit(acquire(session, name, "", signal));
  if (command.length > 0) return runLocked(call, mutex, command);
  const response = await orExit(client.unary(range, { key: mutex.key }, { signal }));
  if (response.kvs.length === 0) throw new Exit(ExitCode.error, "lock lost on init");
  await call.display("get", response);
  const isOver = await Promise.race([
    aborted(signal).then(() => false),
    session.ended.then(() => !signal.aborted),
  ]);
  if (isOver) throw new Exit(ExitCode.error, "session expired");
  await orExit(mutex.leave());
}

/**
 * Waits until the session's key is the first under `name`. Removes the key if that fails or `signal` aborts.
 */
export async function acquire(
  session: Session,
  name: string,
  value: string,
  signal: AbortSignal,
): Promise<QueueEntry> {
  const entry = new QueueEntry(
    new Queue(session.client, Buffer.from(name), { includesNested: true }),
    session,
  );
  try {
    await entry.acquire(Buffer.from(value), { signal });
    return entry;
  } catch (error) {
    // If the cluster is unreachable, the key expires with its lease.
    await entry.leave({ timeoutMs: leaveTimeoutMs }).catch(() => {});
    throw error instanceof LeaseLostError ? new Error("mutex: session is expired") : error;
  }
}

async function runLocked({ io }: CtlCall, mutex: QueueEntry, command: readonly string[]): Promise<undefined> {
  const lockOf = { ETCD_LOCK_KEY: Buffer.from(mutex.key).toString(), ETCD_LOCK_REV: String(mutex.revision) };
  const { status, problem } = await runChild(command, { ...lockOf, ...io.env });
  const unlocked = await mutex.leave().catch((error: Error) => error);
  if (problem !== undefined) throw new Exit(status, problem);
  if (unlocked instanceof Error) throw new Exit(ExitCode.error, unlocked.message);
}

/** `elect`: campaigns with a proposal or, with -l, observes the leader. */
import { Queue } from "../../../client/concurrency/queue.ts";
import { Session } from "../../../client/concurrency/session.ts";
import { range } from "../../../client/methods/kv.ts";
import { aborted } from "../../../lib/aborted.ts";
import type { CtlCall } from "../call.ts";
import { badArguments, Exit, ExitCode, orExit } from "../exit.ts";
import { untilSignal } from "../signals.ts";
import { textOf } from "../words.ts";
import { acquire } from "./lock.ts";

const ttlSeconds = 60;

export async function elect(call: CtlCall): Promise<undefined> {
  const [name, proposal] = call.args.map(textOf);
  const { length } = call.args;
  if (name === undefined || length > 2) {
    return badArguments("elect takes one election name argument and an optional proposal argument");
  }
  const client = await call.client();
  const listens = call.flags.bool("listen");
  if (proposal === undefined) {
    if (!listens) badArguments("no proposal argument but -l not set");
    await watchLeaders(call, client, name);
  } else {
    if (listens) badArguments("proposal given but -l is set");
    await campaign(call, client, name, proposal);
  }
}

type ConnectedClient = Awaited<ReturnType<CtlCall["client"]>>;

async function watchLeaders(call: CtlCall, client: ConnectedClient, name: string): Promise<void> {
  const signal = untilSignal();
  try {
    const queue = new Queue(client, Buffer.from(name), { includesNested: true });
    for await (const { header, kvs } of queue.observe({ signal })) {
      if (kvs.length > 0) await call.display("get", { header, kvs, more: false, count: 0n });
    }
  } catch (error) {
    if (error instanceof Exit) throw error;
    // The failure is reported below as "observer lost".
  }
  if (!signal.aborted) throw new Exit(ExitCode.error, "elect: observer lost");
}

async function campaign(
  call: CtlCall,
  client: ConnectedClient,
  name: string,
  proposal: string,
): Promise<void> {
  const session = await orExit(Session.open(client, ttlSeconds));
  const signal = untilSignal();
  const candidate = await orExit(acquire(session, name, proposal, signal));
  await call.display("get", await orExit(client.unary(range, { key: candidate.key }, { signal })));
  const isOver = await Promise.race([
    aborted(signal).then(() => false),
    session.ended.then(() => !signal.aborted),
  ]);
  if (isOver) throw new Exit(ExitCode.error, "elect: session expired");
  await orExit(candidate.leave());
}

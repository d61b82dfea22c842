/** `witness status` and `witness remove`. */
import { removeWitness, witnessStatus } from "../../../client/methods/explore.ts";
import type { WitnessView } from "../../../codec/gen/plain.ts";
import type { CtlCall } from "../call.ts";
import { badArguments, Exit, ExitCode, orExit } from "../exit.ts";

/** The member waits up to 5 s for the witness, and a little longer for a peer that does too. */
const witnessWaitMs = 10_000;

async function connect(call: CtlCall) {
  if (call.args.length > 0) badArguments("the witness commands take no arguments");
  const client = await call.client();
  return { client, timeout: { deadlineMs: call.timeout.deadlineMs! + witnessWaitMs } };
}

export async function status(call: CtlCall): Promise<undefined> {
  const { client, timeout } = await connect(call);
  const { members } = await orExit(client.unary(witnessStatus, {}, timeout));
  if (members.every(({ witness_id, location }) => witness_id === "" && location === ""))
    throw new Exit(ExitCode.error, "the cluster has no witness: set --witness on both members");
  call.io.out(call.format === "json" ? `${JSON.stringify({ members })}\n` : describe(members));
  if (!members.every(({ can_take_over }) => can_take_over))
    throw new Exit(ExitCode.error, "not every member could take over, so one failure may stop the cluster");
}

function describe(members: readonly WitnessView[]): string {
  const { location, record } = members.find(({ reachable }) => reachable) ?? members[0]!;
  const lines = members.map(({ name, member_id, witness_id, solo, can_take_over, problem }) => {
    const state = solo ? "leads alone" : can_take_over ? "can take over" : "cannot take over";
    const cause = problem || (witness_id ? "" : "no witness is in use; it needs two voters with --witness");
    return `${name} (${member_id}): ${state}${cause && `: ${cause}`}\n`;
  });
  return `Witness: ${location || "not configured"}\nRecord: ${record || "none read"}\n${lines.sort().join("")}`;
}

export async function remove(call: CtlCall): Promise<undefined> {
  const { client, timeout } = await connect(call);
  await orExit(client.unary(removeWitness, {}, timeout));
  call.io.out("Witness removed. Delete the witness settings of both members, or a restart adds it again.\n");
}

/** `witness status` and `witness remove`. */
import { removeWitness, witnessStatus } from "../../../client/methods/admin.ts";
import type { WitnessView } from "../../../codec/gen/plain.ts";
import { printableJson, printableLines } from "../../../lib/printable.ts";
import type { CtlCall } from "../call.ts";
import { badArguments, Exit, ExitCode, orExit } from "../exit.ts";

/** The member waits up to 5 s for the witness, and a little longer for a peer that does too. */
const witnessWaitMs = 10_000;

async function connect(call: CtlCall, { isOperator = false } = {}) {
  if (call.args.length > 0) badArguments("the witness commands take no arguments");
  const client = await call.connect({ ...(await call.clientOptions()), isOperator });
  return { client, timeout: { deadlineMs: call.timeout.deadlineMs! + witnessWaitMs } };
}

export async function status(call: CtlCall): Promise<undefined> {
  const { client, timeout } = await connect(call, { isOperator: true });
  const { members } = await orExit(client.unary(witnessStatus, {}, timeout));

  const hasWitness = members.some(({ witness_id, location }) => witness_id !== "" || location !== "");
  if (!hasWitness)
    throw new Exit(ExitCode.error, "the cluster has no witness: set --witness on both members");

  const isJson = call.format === "json";
  call.io.out(isJson ? `${printableJson(JSON.stringify({ members }))}\n` : describe(members));

  const allCanTakeOver = members.every(({ can_take_over }) => can_take_over);
  if (!allCanTakeOver) {
    throw new Exit(ExitCode.error, "not every member could take over, so one failure may stop the cluster");
  }
}

function describe(members: readonly WitnessView[]): string {
  const { location, record } = members.find(({ reachable }) => reachable) ?? members[0]!;
  const lines = [
    `Witness: ${location || "not configured"}`,
    `Record: ${record || "none read"}`,
    ...members.map(describeMember).sort(),
  ];
  return printableLines(lines);
}

function describeMember(view: WitnessView): string {
  const line = `${view.name} (${view.member_id}): ${stateOf(view)}`;
  if (view.problem) return `${line}: ${view.problem}`;
  if (!view.witness_id) return `${line}: no witness is in use; it needs two voters with --witness`;
  return line;
}

function stateOf({ solo, can_take_over }: WitnessView): string {
  if (solo) return "leads alone";
  return can_take_over ? "can take over" : "cannot take over";
}

export async function remove(call: CtlCall): Promise<undefined> {
  const { client, timeout } = await connect(call);
  await orExit(client.unary(removeWitness, {}, timeout));
  const text = "Witness removed. Delete the witness settings of both members, or a restart adds it again.\n";
  await call.report(text, { removed: true });
}

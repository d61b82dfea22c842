/** `lease grant`, `revoke`, `timetolive`, `list` and `keep-alive`. */
import * as methods from "../../../client/methods/lease.ts";
import { integerExpectation, parseQuantity } from "../../../lib/units.ts";
import type { CtlCall } from "../call.ts";
import { badArguments, ExitCode, orExit } from "../exit.ts";
import { parseInteger, parseLeaseId } from "../words.ts";

export async function grant(call: CtlCall): Promise<undefined> {
  const [arg] = call.args;
  if (arg === undefined || call.args.length !== 1)
    return badArguments("lease grant command needs TTL argument");
  let TTL: bigint;
  try {
    TTL = parseQuantity(arg, "seconds") ?? parseInteger(arg, 10);
  } catch (error) {
    // For an argument that is not even a quantity, the output equals etcdctl's.
    const hint = /^\d/.test(arg) ? `; ${integerExpectation("seconds")}` : "";
    return badArguments(`bad TTL (${(error as Error).message})${hint}`);
  }
  const client = await call.client();
  const response = await orExit(
    client.unary(methods.leaseGrant, { TTL }, call.timeout),
    ExitCode.error,
    (message) => `failed to grant lease (${message})`,
  );
  await call.display("grant", response);
}

function onlyId(call: CtlCall, needs: string): bigint {
  const [arg] = call.args;
  if (arg === undefined || call.args.length !== 1) return badArguments(needs);
  return parseLeaseId(arg);
}

export async function revoke(call: CtlCall): Promise<undefined> {
  const id = onlyId(call, "lease revoke command needs 1 argument");
  const client = await call.client();
  const response = await orExit(
    client.unary(methods.leaseRevoke, { ID: id }, call.timeout),
    ExitCode.error,
    (message) => `failed to revoke lease (${message})`,
  );
  await call.display("revoke", { id, response });
}

export async function timeToLive(call: CtlCall): Promise<undefined> {
  if (call.args.length !== 1) badArguments("lease timetolive command needs lease ID as argument");
  const client = await call.client();
  const id = onlyId(call, "");
  const keys = call.flags.bool("keys");
  const response = await orExit(
    client.unary(methods.leaseTimeToLive, { ID: id, keys }),
    ExitCode.badConnection,
  );
  await call.display("timeToLive", { response, withKeys: keys });
}

export async function list(call: CtlCall): Promise<undefined> {
  const client = await call.client();
  await call.display("leases", await orExit(client.unary(methods.leaseLeases, {}), ExitCode.badConnection));
}

export async function keepAlive(call: CtlCall): Promise<undefined> {
  const id = onlyId(call, "lease keep-alive command needs lease ID as argument");
  const client = await call.client();
  const keepAliveModule = await import("../../../client/lease-keep-alive.ts");
  if (call.flags.bool("once")) {
    await call.display(
      "keepAlive",
      await orExit(keepAliveModule.keepAliveOnce(client, id), ExitCode.badConnection),
    );
    return;
  }
  const forever = new AbortController().signal;
  try {
    for await (const response of keepAliveModule.keepAlive(client, id, forever))
      await call.display("keepAlive", response);
  } catch {
    // The lease can no longer be renewed; reported below.
  }
  if (call.format === "simple") {
    call.io.out(`lease ${id.toString(16).padStart(16, "0")} expired or revoked.\n`);
  }
}

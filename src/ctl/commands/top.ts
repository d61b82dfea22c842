/** `top`: a live view of the members' roles, replication lag and write rate. */
import { setTimeout as delay } from "node:timers/promises";
import { Client, type ClientOptions } from "../../client/client.ts";
import type { Endpoint } from "../../client/endpoint.ts";
import { memberList } from "../../client/methods/cluster.ts";
import { status } from "../../client/methods/maintenance.ts";
import type { Member, StatusResponse } from "../../gen/tables/etcdserverpb/rpc.ts";
import type { CtlCall } from "../call.ts";
import { diagnose } from "../diagnose.ts";
import { orExit } from "../exit.ts";
import type { Screen } from "../io.ts";
import { untilSignal } from "../signals.ts";
import { drawMembers, type MemberSample } from "../top-screen.ts";

/** A member that does not respond within this time is shown without a status. */
const statusTimeoutMs = 1_000;
const home = "\x1b[H";
const clear = "\x1b[H\x1b[2J";
const clearLine = "\x1b[K";
const clearBelow = "\x1b[J";
const controlC = "\x03";

export async function top(call: CtlCall): Promise<undefined> {
  const { flags, io } = call;
  const options = await call.clientOptions();
  const client = await call.connect(options);
  const watched = new Map<string, WatchedMember>();
  const { signal, release } = untilEnded(io.screen);
  const count = Number(flags.int("count"));
  let { members } = await orExit(client.unary(memberList, {}, call.timeout));
  call.stopHints();
  let before: readonly MemberSample[] = [];
  try {
    for (let refreshes = 0; !signal.aborted; ) {
      const now = await pollAll(members, watched, options, signal);
      if (signal.aborted) return;
      const text = drawMembers(now, before, io.screen?.columns);
      if (io.screen === undefined) io.out(text);
      else {
        io.out(`${refreshes === 0 ? clear : home}${text.replaceAll("\n", `${clearLine}\n`)}${clearBelow}`);
      }
      before = now;
      if (++refreshes === count) return;
      await delay(flags.durationMs("interval"), undefined, { signal }).catch(() => {});
      // If the member list cannot be refreshed, keep showing the known members.
      members = await client.unary(memberList, {}, { timeoutMs: statusTimeoutMs, signal }).then(
        (response) => response.members,
        () => members,
      );
    }
  } finally {
    release();
  }
}

/** Returns a signal that aborts on SIGINT, SIGTERM or, on a terminal, "q". */
function untilEnded(screen: Screen | undefined): { readonly signal: AbortSignal; release(): void } {
  const quit = new AbortController();
  const release = screen?.onKey((key) => {
    if (key === "q" || key === "Q" || key === controlC) quit.abort();
  });
  return { signal: AbortSignal.any([untilSignal(), quit.signal]), release: release ?? (() => {}) };
}

interface WatchedMember {
  readonly client: Client;
  failure: { readonly endpoint: Endpoint; readonly error: Error } | undefined;
}

/**
 * Polls all members. A new member publishes its client URLs only once there is a leader, so until then it is
 * looked up among --endpoints.
 */
async function pollAll(
  members: readonly Member[],
  watched: Map<string, WatchedMember>,
  options: ClientOptions,
  signal: AbortSignal,
): Promise<MemberSample[]> {
  const poll = (endpoint: string) => pollEndpoint(endpoint, watched, options, signal);
  const advertised = await Promise.all(
    members.map(({ clientURLs: [endpoint] }) => endpoint && poll(endpoint)),
  );
  const given = advertised.every(Boolean) ? [] : await Promise.all(options.endpoints.map(poll));
  const hasLeader = [...advertised, ...given].some((one) => one && (one.status?.leader ?? 0n) !== 0n);
  const problem = hasLeader ? "not started" : unknownAddress;
  const unseen = { atMs: performance.now(), endpoint: "", status: undefined, problem, tookMs: 0 };
  return members.map(({ name, ID }, at) => ({
    ...(advertised[at] || given.find(({ status }) => status?.header?.member_id === ID) || unseen),
    name: name || ID.toString(16),
  }));
}

const unknownAddress = "no response: without a leader, only members listed in --endpoints can be found";

/** The result of polling an endpoint, before it is matched to a member. */
type EndpointSample = Omit<MemberSample, "name">;

async function pollEndpoint(
  endpoint: string,
  watched: Map<string, WatchedMember>,
  options: ClientOptions,
  signal: AbortSignal,
): Promise<EndpointSample> {
  const base = { atMs: performance.now(), endpoint };
  const member = watched.get(endpoint) ?? watch(endpoint, options);
  watched.set(endpoint, member);
  let response: StatusResponse;
  try {
    response = await member.client.unary(status, {}, { timeoutMs: statusTimeoutMs, signal });
  } catch (error) {
    return {
      ...base,
      status: undefined,
      problem: await problemOf(member, error as Error, options),
      tookMs: 0,
    };
  }
  return {
    ...base,
    status: response,
    problem: response.errors.join(", "),
    tookMs: performance.now() - base.atMs,
  };
}

/** Bypasses `call.connect` so that connection errors appear only in the table. */
function watch(endpoint: string, options: ClientOptions): WatchedMember {
  const member: WatchedMember = {
    client: new Client({
      ...options,
      endpoints: [endpoint],
      onConnect: (target, error) => {
        member.failure = error && { endpoint: target, error };
      },
    }),
    failure: undefined,
  };
  return member;
}

async function problemOf({ failure }: WatchedMember, error: Error, { tls }: ClientOptions): Promise<string> {
  if (failure === undefined) return `not responding: ${error.message}`;
  return (await diagnose(failure.endpoint, failure.error, tls)).text;
}

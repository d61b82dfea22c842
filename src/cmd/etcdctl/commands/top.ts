/** `top`: a live view of the members' roles, replication lag and write rate. */
import { setTimeout as delay } from "node:timers/promises";
import { Client, type ClientOptions } from "../../../client/client.ts";
import { type Endpoint, isDowngrade } from "../../../client/endpoint.ts";
import { clusterState } from "../../../client/methods/admin.ts";
import { memberList } from "../../../client/methods/cluster.ts";
import { status } from "../../../client/methods/maintenance.ts";
import type { ClusterStateResponse, Member } from "../../../codec/gen/plain.ts";
import { limitDelay } from "../../../lib/sleep.ts";
import type { CtlCall } from "../call.ts";
import { diagnose } from "../diagnose.ts";
import { downgradeProblem } from "../each-endpoint.ts";
import { orExit } from "../exit.ts";
import type { Screen } from "../io.ts";
import { jsonLine, messageJson } from "../print/go-json.ts";
import { untilSignal } from "../signals.ts";
import { drawMembers, type MemberSample } from "../top-screen.ts";

/** How long a refresh waits for the member list, or for a member that did not respond last time. */
const refreshWaitMs = 1_000;
const home = "\x1b[H";
const clear = "\x1b[H\x1b[2J";
const clearLine = "\x1b[K";
const clearBelow = "\x1b[J";
const controlC = "\x03";

export async function top(call: CtlCall): Promise<undefined> {
  const { flags, io } = call;
  const options = { ...(await call.clientOptions()), isOperator: true };
  const client = await call.connect(options);
  const { signal, release } = untilEnded(io.screen);
  // As in `endpoint status`, authentication has --dial-timeout in addition to --command-timeout.
  const timeoutMs =
    flags.durationMs("command-timeout") + (options.user ? flags.durationMs("dial-timeout") : 0);
  const watched = new Map<string, WatchedMember>();
  const poll = (endpoint: string) => {
    if (!watched.has(endpoint)) watched.set(endpoint, new WatchedMember(endpoint, options));
    return watched.get(endpoint)!.poll(timeoutMs, signal);
  };
  const count = Number(flags.int("count"));
  let { members } = await orExit(client.unary(memberList, {}, call.timeout));
  call.stopHints();
  let before: readonly MemberSample[] = [];
  try {
    for (let refresh = 1; !signal.aborted; refresh++) {
      const now = await pollAll(members, options, poll);
      if (signal.aborted) return;

      show(call, now, before);
      before = now;
      if (refresh === count) return;

      await delay(limitDelay(flags.durationMs("interval")), undefined, { signal }).catch(() => {});
      // If the member list cannot be refreshed, keep showing the known members.
      const listed = client.unary(memberList, {}, { timeoutMs, signal }).then(
        (response) => {
          members = response.members;
        },
        () => {},
      );
      await waitBriefly(listed);
    }
  } finally {
    release();
    for (const member of watched.values()) member.close();
  }
}

/** `before` is empty at the first refresh. */
function show({ io, format }: CtlCall, now: readonly MemberSample[], before: readonly MemberSample[]): void {
  if (format === "json") {
    const members = now.map(({ name, endpoint, status, problem }) => ({
      name,
      endpoint,
      status: status && messageJson("StatusResponse", status),
      problem: problem || undefined,
    }));
    io.out(jsonLine({ members }));
    return;
  }

  const text = drawMembers(now, before, io.screen?.columns);
  if (io.screen === undefined) io.out(text);
  else io.out(`${before.length === 0 ? clear : home}${text.replaceAll("\n", `${clearLine}\n`)}${clearBelow}`);
}

/** Waits for `work`, but no longer than `refreshWaitMs`. */
async function waitBriefly(work: Promise<void>): Promise<void> {
  const timer = new AbortController();
  await Promise.race([work, delay(refreshWaitMs, undefined, { signal: timer.signal })]);
  timer.abort();
}

/** Returns a signal that aborts on SIGINT, SIGTERM or, on a terminal, "q". */
function untilEnded(screen: Screen | undefined): { readonly signal: AbortSignal; release(): void } {
  const quit = new AbortController();
  const release = screen?.onKey((key) => {
    if (key === "q" || key === "Q" || key === controlC) quit.abort();
  });
  return { signal: AbortSignal.any([untilSignal(), quit.signal]), release: release ?? (() => {}) };
}

/**
 * Polls all members. A member is looked up among --endpoints if its client URLs would give up TLS, or if it
 * has none: a new member publishes them only once there is a leader.
 */
async function pollAll(
  members: readonly Member[],
  options: ClientOptions,
  poll: (endpoint: string) => Promise<EndpointSample>,
): Promise<MemberSample[]> {
  // One element per member: undefined if it has no usable client URL.
  const fromClientUrls = await Promise.all(
    members.map(({ clientURLs }) => {
      const endpoint = clientURLs.find((url) => !isDowngrade(url, options));
      return endpoint ? poll(endpoint) : undefined;
    }),
  );
  const needsEndpoints = fromClientUrls.includes(undefined);
  const fromEndpoints = needsEndpoints ? await Promise.all(options.endpoints.map(poll)) : [];

  const hasLeader = [...fromClientUrls, ...fromEndpoints].some(
    (sample) => (sample?.status?.leader ?? 0n) !== 0n,
  );
  const noUrlProblem = hasLeader ? "not started" : unknownAddress;
  const notPolled = { atMs: performance.now(), endpoint: "", status: undefined, tookMs: 0 };

  return members.map((member, at) => {
    const name = member.name || member.ID.toString(16);
    const sample =
      fromClientUrls[at] ?? fromEndpoints.find(({ status }) => status?.header?.member_id === member.ID);
    if (sample !== undefined) return { ...sample, name };

    const problem = member.clientURLs.length > 0 ? downgradeProblem : noUrlProblem;
    return { ...notPolled, problem, name };
  });
}

const unknownAddress = "no response: without a leader, only members listed in --endpoints can be found";

/** The result of polling an endpoint, before it is matched to a member. */
type EndpointSample = Omit<MemberSample, "name">;

/** Bypasses `call.connect` so that connection errors appear only in the table. */
class WatchedMember {
  readonly #endpoint: string;
  readonly #tls: ClientOptions["tls"];
  readonly #client: Client;
  #failure: { readonly endpoint: Endpoint; readonly error: Error } | undefined;
  #latest: EndpointSample | undefined;
  #request: { readonly done: Promise<void>; readonly cancel: AbortController } | undefined;

  constructor(endpoint: string, options: ClientOptions) {
    this.#endpoint = endpoint;
    this.#tls = options.tls;
    this.#client = new Client({
      ...options,
      endpoints: [endpoint],
      onConnect: (target, error) => {
        this.#failure = error && { endpoint: target, error };
        if (error) this.#request?.cancel.abort();
      },
    });
  }

  /**
   * Requests the member's status, which fails after `timeoutMs` or as soon as a connection attempt fails. A
   * member that is already shown as down does not hold up the screen: its request continues in the
   * background.
   */
  async poll(timeoutMs: number, signal: AbortSignal): Promise<EndpointSample> {
    if (this.#request === undefined) {
      const cancel = new AbortController();
      const done = this.#sample(timeoutMs, AbortSignal.any([signal, cancel.signal])).then((sample) => {
        this.#latest = sample;
        this.#request = undefined;
      });
      this.#request = { done, cancel };
    }
    const isDown = this.#latest !== undefined && this.#latest.status === undefined;
    await (isDown ? waitBriefly(this.#request.done) : this.#request.done);
    return this.#latest!;
  }

  close(): void {
    this.#client.close();
  }

  async #sample(timeoutMs: number, signal: AbortSignal): Promise<EndpointSample> {
    const base = { atMs: performance.now(), endpoint: this.#endpoint };
    try {
      const response = await this.#client.unary(status, {}, { timeoutMs, signal });
      const tookMs = performance.now() - base.atMs;

      // `clusterState` is an etclite extension. If the call fails, as it does on etcd, the errors in the
      // status are shown instead.
      const state = await this.#client
        .unary(clusterState, { alone: true }, { timeoutMs, signal })
        .catch(() => undefined);
      const texts = state ? problemTextsOf(state) : response.errors;
      return { ...base, status: response, problem: texts.join("; "), tookMs };
    } catch (error) {
      const failure = this.#failure;
      const problem = failure
        ? (await diagnose(failure.endpoint, failure.error, this.#tls)).text
        : `not responding: ${(error as Error).message}`;
      return { ...base, status: undefined, problem, tookMs: 0 };
    }
  }
}

/** The problems that a member knows of. Those of a peer, which has told it of its absence, name the peer. */
function problemTextsOf({ header, members }: ClusterStateResponse): string[] {
  return members.flatMap(({ member, problems }) => {
    const subject = member!.ID === header!.member_id ? "" : `${member!.name} `;
    return problems.map(({ text }) => subject + text);
  });
}

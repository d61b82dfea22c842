/**
 * The state machine of `--initial-cluster-state auto`, shared by the server and the simulation. DESIGN.md has
 * the diagram.
 */
import { isCorruption } from "../../../codec/errors/etcd-error.ts";
import type { Clock } from "../../../lib/clock.ts";
import type { Logger } from "../../../lib/logger.ts";
import type { Identity } from "../identity.ts";
import type { RecordStore } from "./bootstrap-record.ts";
import type { AutoSettings } from "./protocol.ts";
import {
  type AutoClient,
  type AutoFlags,
  type Claim,
  clusterOf,
  statusHeader,
  type UrlsByName,
} from "./protocol.ts";
import {
  type BootstrapListener,
  pollPeerData,
  type ResolveOptions,
  resolveIdentity,
} from "./resolve-identity.ts";
import { type SupervisedTask, supervise } from "./supervise.ts";
import {
  isLostData,
  type LocalState,
  ShutdownRequestedError,
  validateLocalState,
} from "./validate-local-state.ts";

/** A member with a corrupt database that cannot join for this long tries its data again. */
const reopenAfterMs = 30_000;

/** What the state machine passes to the server that it starts. */
export interface AutoStart {
  /** Undefined if the data directory has an identity. */
  readonly identity: Identity | undefined;
  readonly settings: AutoSettings;
  /**
   * Replaces `--initial-cluster` and `--initial-cluster-token` if this member took part in the bootstrap
   * decision.
   */
  readonly initialCluster: { readonly urlsByName: UrlsByName; readonly token: string } | undefined;
  /** Must be called before Raft starts on existing data. See `validateLocalState`. */
  readonly validate: (local: LocalState, client: AutoClient, isForced: boolean) => Promise<void>;
}

/** The disk, network and server of one member. `Data` is an open data directory. */
export interface AutoHost<Data, Server> {
  readonly flags: AutoFlags;
  /** Whether `--recovery` lets the member replace corrupt data with a copy from its peers. */
  readonly replacesData: boolean;
  readonly record: RecordStore;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly isStopped: () => boolean;
  /**
   * False if the backup target has a history or does not respond. Undefined if a new cluster starts empty,
   * whatever it holds.
   */
  readonly isTargetEmpty?: (() => Promise<boolean>) | undefined;
  /** Resolves with undefined if the data directory has no data. */
  open(): Promise<Data | undefined>;
  /**
   * Rejects if the disk lacks space for a copy of the cluster's data beside the unusable data, whose size a
   * running member passes.
   */
  prepareReplacement(inUseBytes?: number): Promise<void>;
  /** Moves the unusable data out of the way. */
  quarantine(): Promise<void>;
  listen(): Promise<BootstrapListener>;
  /** Resolves `--initial-cluster`, which may wait for DNS, and returns a client for its members. */
  discover(): Promise<Pick<ResolveOptions, "client" | "joinExisting"> & { readonly urlsByName: UrlsByName }>;
  /** Starts the server. Takes ownership of `data`, even if it rejects, or creates it. */
  start(data: Data | undefined, start: AutoStart): Promise<Server>;
}

/** The part of a host that talks to the peers before Raft runs. */
export type NetworkHost = Pick<
  AutoHost<unknown, unknown>,
  "flags" | "record" | "clock" | "logger" | "isStopped" | "isTargetEmpty" | "listen" | "discover"
>;

type State<Data, Server> =
  | { readonly name: "opening" }
  /** The data directory is empty: bootstrap a cluster or join one. */
  | { readonly name: "unjoined" }
  /**
   * All members are empty, and the backup target may not be. The caller may restore it as a single-member
   * cluster.
   */
  | { readonly name: "empty" }
  /** The data is unusable: join under a new ID, then quarantine it. */
  | { readonly name: "replacing"; readonly cause: Error }
  /** Validates existing data against the peers, and starts the server. */
  | { readonly name: "starting"; readonly data?: Data; readonly identity?: Identity }
  | { readonly name: "started"; readonly server: Server }
  | { readonly name: "stopped" };

/**
 * Resolves with the result of `host.start`, with "empty" in that state, or with undefined if the member is
 * stopped first.
 * @param restartCause Why the data is unusable, if that is already known.
 * @throws any error of the host, except lost data while `replacesData` is set.
 */
export async function runAutoBootstrap<Data, Server>(
  host: AutoHost<Data, Server>,
  restartCause?: Error,
): Promise<Server | "empty" | undefined> {
  let state: State<Data, Server> = restartCause
    ? { name: "replacing", cause: restartCause }
    : { name: "opening" };
  while (state.name !== "started" && state.name !== "empty" && state.name !== "stopped") {
    host.logger.debug("auto bootstrap state", { state: state.name });
    try {
      state = await step(host, state);
    } catch (error) {
      if (error instanceof ShutdownRequestedError) state = { name: "stopped" };
      else if (isLostData(error) && host.replacesData) state = { name: "replacing", cause: error };
      else throw error;
    }
  }
  if (state.name === "stopped") return undefined;
  return state.name === "started" ? state.server : "empty";
}

/**
 * Runs `task` in the state "empty": the peers see an empty member, and one that has data cancels it. See
 * `supervise`.
 */
export async function superviseEmpty<Result>(
  host: NetworkHost,
  task: SupervisedTask<Result>,
): Promise<Result | undefined> {
  const run = (options: ResolveOptions) => {
    const status = { nonce: "", hasData: false, decision: undefined, claim: undefined };
    options.listener.publish({ kind: "unjoined", ...statusHeader(options.flags), ...status });
    return supervise(task, host, () => pollPeerData(options));
  };

  try {
    return await listening(host, false, run);
  } catch (error) {
    if (error instanceof ShutdownRequestedError) return undefined;
    throw error;
  }
}

async function step<Data, Server>(
  host: AutoHost<Data, Server>,
  state: Exclude<State<Data, Server>, { name: "started" | "empty" | "stopped" }>,
): Promise<State<Data, Server>> {
  switch (state.name) {
    case "opening": {
      const data = await host.open();
      return data === undefined ? { name: "unjoined" } : { name: "starting", data };
    }
    case "unjoined": {
      const identity = await listening(host, false, resolveIdentity);
      return identity === undefined ? { name: "empty" } : { name: "starting", identity };
    }
    case "replacing": {
      host.logger.error("this member cannot use its data, and requests a copy from its peers", {
        error: state.cause.message,
      });
      await host.prepareReplacement();
      // A disk that has failed reads for a while may recover, and the peers may need this member for a
      // quorum.
      const reopenMs =
        host.clock.monotonicMs() + (isCorruption(state.cause) ? reopenAfterMs : Number.POSITIVE_INFINITY);
      const isStopped = () => host.isStopped() || host.clock.monotonicMs() >= reopenMs;
      const identity = await listening(host, true, (options) => resolveIdentity({ ...options, isStopped }));
      if (identity === undefined) return { name: "opening" };
      await host.quarantine();
      return { name: "starting", identity };
    }
    case "starting": {
      const { data, identity } = state;
      const decision = (await host.record.read())?.decision;
      const server = await host.start(data, {
        identity,
        settings: {
          ...host.flags,
          replacesCorruptData: host.replacesData,
          prepareReplacement: host.prepareReplacement,
          decision,
        },
        initialCluster: decision && clusterOf(decision, host.flags.token),
        validate: (local, client, isForced) => validate(host, local, client, isForced),
      });
      return { name: "started", server };
    }
  }
}

/**
 * Calls `run` with the bootstrap listener open. @throws ShutdownRequestedError if it has no result because of
 * a shutdown.
 */
async function listening<T>(
  host: NetworkHost,
  hasData: boolean,
  run: (options: ResolveOptions) => Promise<T>,
): Promise<T> {
  const { urlsByName, ...network } = await host.discover();
  const listener = await host.listen();
  try {
    const flags = { ...host.flags, urlsByName };
    const result = await run({ ...host, ...network, flags, listener, hasData });
    if (result === undefined && host.isStopped()) throw new ShutdownRequestedError();
    return result;
  } finally {
    await listener.close();
  }
}

/**
 * The listener opens only when there is a claim to publish, so an ordinary restart binds the peer port once.
 */
async function validate<Data>(
  host: AutoHost<Data, unknown>,
  local: LocalState,
  client: AutoClient,
  forceNewCluster: boolean,
): Promise<void> {
  let listener: BootstrapListener | undefined;
  const publish = async (claim: Claim) => {
    listener ??= await host.listen();
    const header = statusHeader(host.flags);
    listener.publish({ kind: "unjoined", ...header, nonce: "", hasData: true, decision: undefined, claim });
  };
  try {
    await validateLocalState(local, { ...host, client, publish, forceNewCluster });
  } finally {
    await listener?.close();
  }
}

/** Key-value operations used by the views. */
import {
  ApiError,
  call,
  failure,
  type Header,
  type KeyValue,
  type RangeResponse,
  session,
  stream,
  type WatchEvent,
  type WatchResponse,
} from "./api.ts";
import { fromBase64, prefixEnd, toBase64 } from "./bytes.ts";
import { cluster, read } from "./cluster.ts";

/** A version of a key. */
export interface Version {
  readonly key: string;
  readonly value: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: string;
  readonly isDeleted: boolean;
}

export function versionOf(kv: KeyValue, isDeleted = false): Version {
  return {
    key: fromBase64(kv.key),
    value: fromBase64(kv.value),
    createRevision: Number(kv.createRevision ?? 0),
    modRevision: Number(kv.modRevision ?? 0),
    version: Number(kv.version ?? 0),
    lease: kv.lease ?? "0",
    isDeleted,
  };
}

/** Keys cannot be empty, so "\0" denotes the start of the key space. */
const rangeFrom = (key: string): string => toBase64(key === "" ? "\0" : key);

/** Reads a key at `revision` (0 for the current one). Returns undefined if the key does not exist. */
export async function getKey(key: string, revision = 0): Promise<Version | undefined> {
  const { kvs } = await read<RangeResponse>("KV/Range", { key: toBase64(key), revision: String(revision) });
  return kvs?.[0] && versionOf(kvs[0]);
}

interface TxnResponse {
  readonly succeeded?: boolean;
}

/**
 * Writes the key only if its mod revision is still `modRevision`. Pass 0 to require that the key does not exist.
 * @param lease A lease ID, or "0" for none.
 * @returns undefined on success, and otherwise the key's current version, if it has one.
 */
export async function putIfUnchanged(
  key: string,
  value: string,
  modRevision: number,
  lease = "0",
): Promise<{ readonly current: Version | undefined } | undefined> {
  const encoded = toBase64(key);
  const { succeeded } = await call<TxnResponse>("KV/Txn", {
    compare: [{ key: encoded, target: "MOD", result: "EQUAL", modRevision: String(modRevision) }],
    success: [{ requestPut: { key: encoded, value: toBase64(value), lease } }],
  });
  return succeeded ? undefined : { current: await getKey(key) };
}

/**
 * Deletes the key only if its mod revision is still `modRevision`.
 * @throws Error if the comparison fails.
 */
export async function deleteIfUnchanged(key: string, modRevision: number): Promise<void> {
  const encoded = toBase64(key);
  const { succeeded } = await call<TxnResponse>("KV/Txn", {
    compare: [{ key: encoded, target: "MOD", result: "EQUAL", modRevision: String(modRevision) }],
    success: [{ requestDeleteRange: { key: encoded } }],
  });
  if (!succeeded) throw new Error("the key was modified concurrently");
}

export interface WatchOptions {
  readonly key: string;
  readonly isPrefix: boolean;
  /** 0 starts after the current revision. */
  readonly startRevision: number;
  /** Stop after all past events have been delivered. */
  readonly isPast?: boolean;
  readonly signal?: AbortSignal;
}

export interface WatchBatch {
  readonly events: Version[];
  readonly header: Header;
  /** More events of the last revision follow. */
  readonly isFragment: boolean;
}

/** Yields watch events. If the start revision has been compacted, restarts at the compaction revision. */
export async function* watch(options: WatchOptions): AsyncGenerator<WatchBatch> {
  const { key, isPrefix, isPast = false, signal } = options;
  let startRevision = options.startRevision;
  const rangeEnd = isPrefix ? { rangeEnd: toBase64(prefixEnd(key)) } : {};
  for (;;) {
    // Request fragments, because one transaction's events may exceed the server's limit for JSON responses.
    const createRequest = {
      key: rangeFrom(key),
      ...rangeEnd,
      startRevision: String(startRevision),
      fragment: true,
    };
    // The server sends the progress notification after all earlier events.
    const requests = [{ createRequest }, ...(isPast ? [{ progressRequest: {} }] : [])];
    let compacted = 0;
    for await (const result of stream<WatchResponse>("Watch/Watch", requests, signal)) {
      if (result.canceled) {
        compacted = Number(result.compactRevision ?? 0);
        if (compacted === 0)
          throw failure({ message: result.cancelReason ?? "the server canceled the watch" });
        break;
      }
      if (result.watchId === "-1") return;
      const events = (result.events ?? []).map((event: WatchEvent) =>
        versionOf(event.kv ?? {}, event.type === "DELETE"),
      );
      yield { events, header: result.header ?? {}, isFragment: result.fragment ?? false };
    }
    if (compacted === 0) return;
    startRevision = compacted;
  }
}

/** Tracks how far a watch has got, so that a new connection neither skips nor repeats events. */
export class WatchPosition {
  /** The start revision for the next connection. 0 until the first response. */
  revision: number;
  /** The keys already delivered from `revision`, if its events were split into fragments. */
  readonly #delivered = new Set<string>();

  constructor(startRevision: number) {
    this.revision = startRevision;
  }

  /** Advances past `batch`, and returns its events that were not delivered before. */
  accept({ events, header, isFragment }: WatchBatch): Version[] {
    const fresh = events.filter(
      ({ key, modRevision }) => modRevision !== this.revision || !this.#delivered.has(key),
    );
    // The header's revision may be ahead of events that have not arrived yet.
    const last = events.at(-1)?.modRevision;
    if (last === undefined) {
      this.revision ||= Number(header.revision ?? 0) + 1;
      return fresh;
    }
    const next = isFragment ? last : last + 1;
    if (next !== this.revision) this.#delivered.clear();
    this.revision = next;
    for (const { key, modRevision } of fresh) if (modRevision === next) this.#delivered.add(key);
    return fresh;
  }
}

/** Returns the retained versions of a key, latest first. `onRead` receives the number read so far. */
export async function historyOf(key: string, onRead = (_count: number) => {}): Promise<Version[]> {
  const versions: Version[] = [];
  for await (const { events } of watch({ key, isPrefix: false, startRevision: 1, isPast: true })) {
    versions.push(...events);
    onRead(versions.length);
  }
  const [oldest] = versions;
  // Compaction keeps the version that was current at the compaction revision, but not its event.
  if (oldest?.version !== 1) {
    const kept = await getKey(key, oldest && oldest.modRevision - 1).catch((error: unknown) => {
      if (oldest && error instanceof ApiError && error.isCompacted) return undefined;
      throw error;
    });
    if (kept) versions.unshift(kept);
  }
  return versions.reverse();
}

/** A revision's timestamp as recorded by a member. */
export interface RevisionTime {
  readonly revision?: string;
  readonly timeMs?: string;
  readonly isUncertain?: boolean;
}

/** Returns the timestamps of those revisions for which the member has one. */
export async function timesOf(revisions: readonly number[]): Promise<ReadonlyMap<number, RevisionTime>> {
  const { times = [] } = await read<{ times?: RevisionTime[] }>("etclitepb.Explore/TimesOf", {
    revisions: revisions.map(String),
  });
  return new Map(times.map((time) => [Number(time.revision), time]));
}

interface AuditLine {
  readonly time: string;
  readonly revision?: number;
  readonly user?: string;
  readonly certificate?: string;
  readonly address?: string;
  /** Set if the member made the change itself; gives the reason. */
  readonly cause?: string;
}

export interface Author {
  readonly name: string;
  /** When the change was made, in Unix milliseconds. */
  readonly timeMs: number;
}

/**
 * Looks up the authors of revisions in the audit logs. Requires audit logging and permission to read the
 * logs.
 */
export async function authorsOf(revisions: readonly number[]): Promise<ReadonlyMap<number, Author>> {
  const { lines = [] } = await call<{ lines?: string[] }>(
    "etclitepb.Explore/AuditLines",
    { revisions: revisions.map(String) },
    { isLocal: true },
  );
  return new Map(
    lines.map((text) => {
      const { time, revision = 0, user, certificate, address = "", cause } = JSON.parse(text) as AuditLine;
      const who = [user ?? certificate, address.replace(/:\d+$/, "")].filter(Boolean).join(", ");
      return [revision, { name: cause ?? who, timeMs: Date.parse(time) }];
    }),
  );
}

/** A key range that the logged-in user may access. */
export interface Permission {
  readonly key: string;
  /** Empty for a single key. */
  readonly rangeEnd: string;
  readonly mayRead: boolean;
  readonly mayWrite: boolean;
}

interface RoleResponse {
  readonly perm?: readonly {
    readonly permType?: "READ" | "WRITE" | "READWRITE";
    readonly key?: string;
    readonly rangeEnd?: string;
  }[];
}

/** Returns the current user's permissions, or undefined if access is unrestricted. */
export async function ownPermissions(): Promise<readonly Permission[] | undefined> {
  const user = cluster.state?.user;
  if (!user) return undefined;
  try {
    const permissions = await readPermissions(user);
    session.permissions = JSON.stringify(permissions ?? null);
    return permissions;
  } catch (error) {
    if (!(error instanceof ApiError && error.isLeaderless) || session.permissions === null) throw error;
    return (JSON.parse(session.permissions) as Permission[] | null) ?? undefined;
  }
}

async function readPermissions(user: string): Promise<Permission[] | undefined> {
  const { roles = [] } = await call<{ roles?: string[] }>("Auth/UserGet", { name: user });
  if (roles.includes("root")) return undefined;
  const granted = await Promise.all(roles.map((role) => call<RoleResponse>("Auth/RoleGet", { role })));
  return granted.flatMap(({ perm = [] }) =>
    perm.map(({ permType = "READ", key, rangeEnd }) => ({
      key: fromBase64(key),
      rangeEnd: fromBase64(rangeEnd),
      mayRead: permType !== "WRITE",
      mayWrite: permType !== "READ",
    })),
  );
}

/** Whether `key` is in a writable range. */
export function mayWrite(permissions: readonly Permission[] | undefined, key: string): boolean {
  if (permissions === undefined) return true;
  return permissions.some(
    (p) =>
      p.mayWrite &&
      (p.rangeEnd === "" ? key === p.key : key >= p.key && (p.rangeEnd === "\0" || key < p.rangeEnd)),
  );
}

/** The Explore service, an etclite extension. */

import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import { type MessageOf, toBinary } from "../../codec/messages.ts";
import { fromBinaryKey, toBinaryKey } from "../../lib/binary-key.ts";
import type { Revision } from "../../lib/ids.ts";
import type { Size } from "../../lib/level-sizes.ts";
import type { Steps } from "../../lib/steps.ts";
import { checkRange } from "../../state/auth/permission.ts";
import type { LevelEntry, LevelRequest } from "../../state/mvcc/read/level.ts";
import { spanOf } from "../../state/mvcc/read/read-view.ts";
import { separatorBytesMax } from "../../state/mvcc/read/sizes.ts";
import type { GrpcCall, SingleRequestHandler } from "../../transport/grpc.ts";
import { asCaller, checkNotStale } from "./caller.ts";
import { linearized, responseHeader, stepped, unaryMessages } from "./handler.ts";
import { encodeItems, type Meter, respondWithList, unaryList, unaryResponding } from "./lists.ts";
import type { RpcMethod } from "./method.ts";
import type { MaintenanceSource, ServerView } from "./server-view.ts";

/** Maximum number of entries per response. */
const entriesMax = 10_000;

/** Explore.ListLevel: lists one level of the key hierarchy. Requires read permission on the range. */
const listLevelMethod: RpcMethod = {
  path: "/etclitepb.Explore/ListLevel",
  access: "in the handler",
  learnerServes: "none",
  handler: listLevelHandler,
};

function listLevelHandler(server: ServerView): SingleRequestHandler {
  return unaryResponding("ListLevelRequest", async (request, call) => {
    const { key, rangeEnd, separator, limit, prefixLength, serializable } = request;
    if (key.length === 0) throw errors.emptyKey();
    if (separator.length === 0) throw invalid("the separator is empty");
    if (prefixLength < 0n || limit < 0n) throw invalid("prefix_length and limit cannot be negative");

    if (!serializable) await linearized(server);
    await asCaller(server, call, async (caller) => {
      checkRange(server.auth.state, caller, key, rangeEnd);
      await respondWithList(server, call, function* (meter) {
        const parts = yield* encodeLevel(server, request, meter);
        checkNotStale(server, caller);
        return parts;
      });
    });
  });
}

function* encodeLevel(
  server: ServerView,
  { key, rangeEnd, separator, limit, count, prefixLength, revision }: MessageOf<"ListLevelRequest">,
  meter: Meter,
): Steps<Uint8Array[]> {
  // The search for the separator copies it, and has a table of 4 bytes for each of its bytes.
  meter(6 * separator.length);

  const query: LevelRequest = {
    span: spanOf(toBinaryKey(key), toBinaryKey(rangeEnd)),
    prefixLength: Number(prefixLength),
    separator: toBinaryKey(separator),
    limit: Math.min(Number(limit) || entriesMax, entriesMax),
    count,
    meter,
  };
  const level = yield* server.store.listLevel(query, Number(revision));

  const fieldOf = (entries: LevelEntry[]) => ({
    entries: entries.map((entry) => ({
      key: fromBinaryKey(entry.key),
      isBranch: entry.isBranch,
      count: BigInt(entry.count),
    })),
  });
  return [
    toBinary("ListLevelResponse", { header: responseHeader(server, level.revision) }),
    ...(yield* encodeItems("ListLevelResponse", level.entries, fieldOf, meter)),
    ...(level.next === undefined ? [] : [toBinary("ListLevelResponse", { next: fromBinaryKey(level.next) })]),
  ];
}

/** Maximum number of keys or versions scanned per call. */
const scannedMax = 100_000;

/**
 * A page of sizes also ends after this time, well within the 5 s that `ctl` waits. No amount of work can
 * ensure that: on a cold cache, a single step and its pause can take half a second.
 */
const sizesPageMs = 1_000;

/**
 * Explore.ListSizes: measures one level of the key hierarchy. Requires read permission on the range, and
 * reads nothing outside it.
 */
const listSizesMethod: RpcMethod = {
  path: "/etclitepb.Explore/ListSizes",
  access: "in the handler",
  learnerServes: "none",
  handler: listSizesHandler,
};

function listSizesHandler(server: ServerView): SingleRequestHandler {
  return unaryList(server, "ListSizesRequest", "ListSizesResponse", async (request, call) => {
    const { key, rangeEnd, separator, prefixLength, revision, resumeRevision, serializable } = request;
    if (key.length === 0) throw errors.emptyKey();
    if (separator.length === 0 || separator.length > separatorBytesMax) {
      throw invalid(`the separator has ${separator.length} bytes, expected 1 to ${separatorBytesMax}`);
    }
    if (prefixLength < 0n) throw invalid("prefix_length cannot be negative");

    if (!serializable) await linearized(server);
    const endMs = server.clock.monotonicMs() + sizesPageMs;
    const query = {
      span: spanOf(toBinaryKey(key), toBinaryKey(rangeEnd)),
      prefixLength: Number(prefixLength),
      separator: toBinaryKey(separator),
      resumeRevision: Number(resumeRevision),
      scannedMax,
      isLate: () => server.clock.monotonicMs() >= endMs,
    };
    const start = () => server.store.measureLevel(query, Number(revision));
    const level = await readPermitted(server, call, request, start);
    return {
      header: responseHeader(server, level.revision),
      entries: level.entries.map((entry) => ({
        key: fromBinaryKey(entry.key),
        isBranch: entry.isBranch,
        ...sizeFields(entry.size),
      })),
      others: sizeFields(level.others),
      resumeRevision: BigInt(level.resumeRevision),
      next: level.next === undefined ? new Uint8Array(0) : fromBinaryKey(level.next),
    };
  });
}

const sizeFields = ({ keys, bytes, versions, historyBytes }: Size) => ({
  keys: BigInt(keys),
  bytes: BigInt(bytes),
  versions: BigInt(versions),
  historyBytes: BigInt(historyBytes),
});

/** Maximum number of keys returned per call. */
const keysMax = 1_000;

/**
 * Explore.FindKeys: searches keys and values by substring. Requires read permission on the range. The work
 * per call is bounded and scheduled together with other long reads.
 */
const findKeysMethod: RpcMethod = {
  path: "/etclitepb.Explore/FindKeys",
  access: "in the handler",
  learnerServes: "none",
  handler: findKeysHandler,
};

function findKeysHandler(server: ServerView): SingleRequestHandler {
  return unaryList(server, "FindKeysRequest", "FindKeysResponse", async (request, call) => {
    const { part, key, rangeEnd, limit, serializable, inValues, revision } = request;
    if (key.length === 0) throw errors.emptyKey();
    if (part.length === 0) throw invalid("the search string is empty");
    if (limit < 0n) throw invalid("limit cannot be negative");

    if (!serializable) await linearized(server);
    const start = () => {
      const query = {
        span: spanOf(toBinaryKey(key), toBinaryKey(rangeEnd)),
        substring: toBinaryKey(part),
        inValues,
        limit: Math.min(Number(limit) || keysMax, keysMax),
        scannedMax,
      };
      return server.store.findKeys(query, Number(revision));
    };
    // A search in keys does not wait for those in values, which take far longer.
    const kind = inValues ? "search in values" : "search in keys";
    const found = await readPermitted(server, call, request, start, kind);
    return {
      header: responseHeader(server, found.revision),
      keys: found.keys.map(fromBinaryKey),
      next: found.next === undefined ? new Uint8Array(0) : fromBinaryKey(found.next),
      lookedAt: BigInt(found.scanned),
      revision: revision > 0n ? revision : BigInt(found.revision),
    };
  });
}

/** Explore.RevisionAt: maps a time to a revision. */
const revisionAtMethod: RpcMethod = {
  path: "/etclitepb.Explore/RevisionAt",
  access: "user",
  learnerServes: "none",
  handler: revisionAtHandler,
};

function revisionAtHandler(server: ServerView): SingleRequestHandler {
  return unaryMessages("RevisionAtRequest", "RevisionAtResponse", async ({ timeMs }) => {
    await linearized(server);
    const { revision, latestRevision, isUncertain } = server.machine.storage.times.at(Number(timeMs));
    return {
      header: responseHeader(server, server.store.revision),
      revision: BigInt(revision),
      latestRevision: BigInt(latestRevision),
      isUncertain,
    };
  });
}

const revisionsMax = 1000;

/** Explore.TimesOf: maps revisions to times. */
const timesOfMethod: RpcMethod = {
  path: "/etclitepb.Explore/TimesOf",
  access: "user",
  learnerServes: "none",
  handler: timesOfHandler,
};

function timesOfHandler(server: ServerView): SingleRequestHandler {
  return unaryMessages("TimesOfRequest", "TimesOfResponse", async (request, call) => {
    const { revisions, serializable } = request;
    if (revisions.length > revisionsMax) {
      throw invalid(`too many revisions: ${revisions.length}, at most ${revisionsMax} are allowed`);
    }
    if (!serializable) await linearized(server);
    const query = revisions.map((revision) => Number(revision) as Revision);
    const times = await stepped(server, call, () => server.machine.storage.times.of(query));
    return {
      header: responseHeader(server, server.store.revision),
      times: times.map(({ revision, timeMs, isUncertain }) => ({
        revision: BigInt(revision),
        timeMs: BigInt(timeMs ?? 0),
        isUncertain,
      })),
    };
  });
}

/** Bounded because each revision requires a search of the audit files. */
const auditRevisionsMax = 200;

/** Explore.AuditLines: returns the audit records of the given revisions from all members. */
const auditLinesMethod: RpcMethod<MaintenanceSource> = {
  path: "/etclitepb.Explore/AuditLines",
  access: "root",
  learnerServes: "all",
  handler: auditLinesHandler,
};

function auditLinesHandler(server: MaintenanceSource): SingleRequestHandler {
  return unaryList(server, "AuditLinesRequest", "AuditLinesResponse", async ({ revisions }) => {
    if (revisions.length > auditRevisionsMax) throw invalid(`more than ${auditRevisionsMax} revisions`);
    return { lines: await server.memberStates.auditLines(revisions.map(Number)) };
  });
}

export const exploreMethods: readonly RpcMethod<MaintenanceSource>[] = [
  listLevelMethod,
  listSizesMethod,
  findKeysMethod,
  revisionAtMethod,
  timesOfMethod,
  auditLinesMethod,
];

/** Runs a read of a key range, if the caller may read all of it. `kind` is as for `stepped`. */
function readPermitted<T>(
  server: ServerView,
  call: GrpcCall,
  { key, rangeEnd }: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array },
  start: () => Steps<T>,
  kind?: string,
): Promise<T> {
  return asCaller(server, call, async (caller) => {
    checkRange(server.auth.state, caller, key, rangeEnd);
    const read = await stepped(server, call, start, kind);
    checkNotStale(server, caller);
    return read;
  });
}

/** Creates the InvalidArgument error of the Explore service. */
function invalid(message: string): EtcdError {
  return new EtcdError(GrpcCode.invalidArgument, `etclite: ${message}`);
}

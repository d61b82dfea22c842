/**
 * A timeline's metadata, stored as `timeline.json`: its writer, its parent and its retention settings.
 * Written before its other files.
 */

import type { RaftIndex } from "../lib/ids.ts";
import { printable } from "../lib/printable.ts";
import { UnknownFormatError } from "../lib/unknown-format-error.ts";
import { formatName, isTimelineId } from "./names.ts";
import { type BackupTarget, readAll } from "./target.ts";

/** A log position in another timeline. */
export interface TimelineLink {
  readonly timeline: string;
  readonly index: RaftIndex;
}

/**
 * The timelines that a cluster writes until its data is restored or its revision is bumped. As in Litestream,
 * that starts the next one.
 */
export interface Generation {
  /** Random. */
  readonly id: string;
  /**
   * The ends of the histories that this generation has replaced. One that grows afterwards belongs to a
   * cluster that still runs.
   */
  readonly replaces: readonly TimelineLink[];
}

export interface TimelineInfo {
  /** Hexadecimal, as etcd prints them. */
  readonly clusterId: string;
  readonly memberId: string;
  readonly memberName: string;
  readonly host?: string | undefined;
  /** A digest of `--initial-cluster-token`. Unlike the cluster ID, it survives a new bootstrap. */
  readonly tokenDigest?: string | undefined;
  /** Unix milliseconds. */
  readonly beginMs: number;
  /**
   * The timeline whose history this one continues after `index`. Undefined for the first timeline of a
   * history.
   */
  readonly parent: TimelineLink | undefined;
  /** A copy of the parent's own link, so that one corrupt metadata file does not split a history. */
  readonly grandparent?: TimelineLink | undefined;
  /** The writer could not continue the parent's entries and started with a snapshot. */
  readonly followsGap?: boolean | undefined;
  readonly generation?: Generation | undefined;
  /** The key that encrypts the timeline's other files (keys.ts). Undefined if they are not encrypted. */
  readonly keyId?: string | undefined;
  /** The writer's `--backup-retention` and `--backup-snapshot-interval`. */
  readonly retentionMs?: number | undefined;
  readonly snapshotIntervalMs?: number | undefined;
}

/** For example `infra1 on edge-7`. */
export function describeWriter({ memberName, host }: TimelineInfo): string {
  return printable(host === undefined ? memberName : `${memberName} on ${host}`);
}

/** Names a timeline in a message, with its writer if its metadata is readable. */
export function describeTimeline({ id, info }: { id: string; info: TimelineInfo | undefined }): string {
  return info === undefined ? `timeline ${id}` : `timeline ${id} (${describeWriter(info)})`;
}

/** It stands for the format of all files of the timeline. */
const version = 2;

/** A link as it is stored. */
export const linkToJson = (link: TimelineLink | undefined) =>
  link && { timeline: link.timeline, index: link.index };

/** Returns undefined unless `value` is a valid result of `linkToJson`. */
export function linkFromJson(value: unknown): TimelineLink | undefined {
  const { timeline, index } = (value ?? {}) as Record<string, unknown>;
  const isValid = typeof timeline === "string" && isTimelineId(timeline) && Number.isSafeInteger(index);
  return isValid ? { timeline: timeline, index: index as RaftIndex } : undefined;
}

export const generationToJson = (generation: Generation | undefined) =>
  generation && { id: generation.id, replaces: generation.replaces.map(linkToJson) };

export function generationFromJson({ generation }: Record<string, unknown>): Generation | undefined {
  const { id, replaces } = (generation ?? {}) as Record<string, unknown>;
  if (typeof id !== "string" || !Array.isArray(replaces)) return undefined;
  return { id, replaces: replaces.flatMap((link) => linkFromJson(link) ?? []) };
}

export function encodeTimelineFile({ beginMs, ...info }: TimelineInfo): Uint8Array {
  const fields = {
    version,
    ...info,
    begun: new Date(beginMs).toISOString(),
    parent: linkToJson(info.parent) ?? null,
    grandparent: linkToJson(info.grandparent),
    generation: generationToJson(info.generation),
  };
  return new TextEncoder().encode(`${JSON.stringify(fields, undefined, 2)}\n`);
}

/**
 * @throws BackupTargetError if the file cannot be read, UnknownFormatError, or an Error if its content is
 * invalid.
 */
export async function readTimelineFile(target: BackupTarget, timeline: string): Promise<TimelineInfo> {
  const name = formatName({ kind: "metadata", timeline });
  const info = decode(new TextDecoder().decode(await readAll(target, name)), `${target.location}: ${name}`);
  if (info !== undefined) return info;
  throw new Error(`${name}: the timeline's metadata is corrupt`);
}

function decode(text: string, description: string): TimelineInfo | undefined {
  let fields: Record<string, unknown>;
  try {
    fields = JSON.parse(text) ?? {};
  } catch {
    return undefined;
  }

  const stored = fields["version"];
  if (Number.isInteger(stored) && stored !== version) {
    throw new UnknownFormatError(description, stored as number, version, "another backup target");
  }

  const { clusterId, memberId, memberName, host, begun, keyId } = fields;
  const beginMs = Date.parse(String(begun));
  const parent = linkFromJson(fields["parent"]);
  if (stored !== version || Number.isNaN(beginMs)) return undefined;
  if (typeof clusterId !== "string" || typeof memberId !== "string" || typeof memberName !== "string")
    return undefined;
  if (parent === undefined && fields["parent"] !== null) return undefined;
  const duration = (value: unknown) => (typeof value === "number" && value >= 0 ? value : undefined);
  return {
    clusterId,
    memberId,
    memberName,
    host: typeof host === "string" ? host : undefined,
    tokenDigest: typeof fields["tokenDigest"] === "string" ? fields["tokenDigest"] : undefined,
    beginMs,
    parent,
    grandparent: linkFromJson(fields["grandparent"]),
    followsGap: fields["followsGap"] === true,
    generation: generationFromJson(fields),
    keyId: typeof keyId === "string" ? keyId : undefined,
    retentionMs: duration(fields["retentionMs"]),
    snapshotIntervalMs: duration(fields["snapshotIntervalMs"]),
  };
}

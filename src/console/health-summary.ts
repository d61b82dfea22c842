/**
 * Summarizes disk space, backups and certificates from the metrics of all members. Items without
 * metrics are omitted.
 */

import { humanBytes } from "../lib/human-bytes.ts";
import type { ProblemKind } from "../lib/problems.ts";
import type { MemberState } from "./cluster.ts";
import { hasProblem, isDiskFull } from "./cluster.ts";
import type { Fact } from "./facts.ts";
import { type Sample, samplesIn } from "./metrics-text.ts";
import { humanSeconds } from "./times.ts";

interface MemberSample extends Sample {
  readonly member: string;
}

export function healthFacts(members: readonly MemberState[], now = Date.now()): Fact[] {
  const samples = members.flatMap(({ member, metrics }) =>
    [...samplesIn(metrics)].map((sample) => ({ ...sample, member: member.name || "(unnamed)" })),
  );
  const of = (name: string) => samples.filter((sample) => sample.name === name);

  const certificate = certificateFact(of("etclite_certificate_days_left"));
  const backup = backupFact(of("etclite_backup_newest_timestamp_seconds"), now);
  const disk = diskFact(of("etclite_disk_available_bytes"), members.filter(isDiskFull));

  const flagged = (fact: Fact | undefined, ...kinds: ProblemKind[]): Fact[] =>
    fact ? [{ ...fact, isBad: hasProblem(members, ...kinds) }] : [];
  return [
    ...flagged(certificate, "certificate"),
    ...flagged(backup, "backup"),
    ...flagged(disk, "disk-low", "disk-full"),
  ];
}

/** Reports the certificate that expires first. */
function certificateFact(samples: readonly MemberSample[]): Fact | undefined {
  const [first] = [...samples].sort((a, b) => a.value - b.value);
  if (first === undefined) return undefined;
  const { value: days, labels, member } = first;
  return {
    name: "Certificates",
    text: days < 0 ? "expired" : `valid for ${humanSeconds(days * 86_400)}`,
    more: `${labels["use"]}, ${labels["endpoint"]} port of ${member}`,
  };
}

/** Only the member that writes the backup exports this metric. */
function backupFact(samples: readonly MemberSample[], now: number): Fact | undefined {
  if (samples.length === 0) return undefined;
  const latest = Math.max(...samples.map(({ value }) => value));
  if (latest === 0) return { name: "Latest backup", text: "none yet" };
  const seconds = Math.max(0, now / 1_000 - latest);
  return { name: "Latest backup", text: `${humanSeconds(seconds)} ago` };
}

function diskFact(available: readonly MemberSample[], full: readonly MemberState[]): Fact | undefined {
  if (full.length > 0) {
    return {
      name: "Disk",
      text: "full",
      more: `on ${full.map(({ member }) => member.name || "(unnamed)").join(", ")}`,
    };
  }
  const [least] = [...available].sort((a, b) => a.value - b.value);
  return least && { name: "Free disk space", text: humanBytes(least.value), more: `on ${least.member}` };
}

/**
 * Summarizes disk space, backups, certificates and clock skew from the metrics of all members. Items without
 * metrics are omitted.
 */

import { humanBytes } from "../lib/human-bytes.ts";
import type { MemberState } from "./cluster.ts";
import { isDiskFull } from "./cluster.ts";
import type { Fact } from "./facts.ts";
import { type Sample, samplesIn } from "./metrics-text.ts";
import { humanSeconds } from "./times.ts";

interface MemberSample extends Sample {
  readonly member: string;
}

/** A backup older than this is flagged as stale. */
const backupSecondsMax = 3_600;

export function healthFacts(members: readonly MemberState[], now = Date.now()): Fact[] {
  const samples = members.flatMap(({ member, metrics }) =>
    [...samplesIn(metrics)].map((sample) => ({ ...sample, member: member.name || "(unnamed)" })),
  );
  const of = (name: string) => samples.filter((sample) => sample.name === name);
  const nameOf = (id = "") => members.find(({ member }) => member.ID.toString(16) === id)?.member.name ?? id;
  return [
    certificateFact(of("etclite_certificate_days_left")),
    clockFact(of("etclite_peer_clock_difference_seconds"), nameOf),
    backupFact(of("etclite_backup_newest_timestamp_seconds"), now),
    diskFact(of("etclite_disk_available_bytes"), members.filter(isDiskFull)),
  ].filter((fact) => fact !== undefined);
}

/** Warn this many days before expiry, which leaves time to renew. */
const certificateDaysMin = 30;

/** Reports the certificate that expires first. */
function certificateFact(samples: readonly MemberSample[]): Fact | undefined {
  const [first] = [...samples].sort((a, b) => a.value - b.value);
  if (first === undefined) return undefined;
  const { value: days, labels, member } = first;
  return {
    name: "Certificates",
    text: days < 0 ? "expired" : `valid for ${humanSeconds(days * 86_400)}`,
    more: `${labels["use"]}, ${labels["endpoint"]} port of ${member}`,
    isBad: days < certificateDaysMin,
  };
}

/** Maximum tolerated clock skew. Tokens, certificates and revision timestamps depend on the clocks. */
const clockSecondsMax = 1;

/** Reports the largest clock skew, or nothing if it is within tolerance. */
function clockFact(samples: readonly MemberSample[], nameOf: (id?: string) => string): Fact | undefined {
  const [worst] = [...samples].sort((a, b) => Math.abs(b.value) - Math.abs(a.value));
  if (worst === undefined || Math.abs(worst.value) <= clockSecondsMax) return undefined;
  const text = `${humanSeconds(Math.abs(worst.value))} apart`;
  return { name: "Clocks", text, more: `${worst.member} and ${nameOf(worst.labels["To"])}`, isBad: true };
}

/** Only the member that writes the backup exports this metric. */
function backupFact(samples: readonly MemberSample[], now: number): Fact | undefined {
  if (samples.length === 0) return undefined;
  const latest = Math.max(...samples.map(({ value }) => value));
  if (latest === 0) return { name: "Latest backup", text: "none yet", isBad: true };
  const seconds = Math.max(0, now / 1_000 - latest);
  return { name: "Latest backup", text: `${humanSeconds(seconds)} ago`, isBad: seconds > backupSecondsMax };
}

function diskFact(available: readonly MemberSample[], full: readonly MemberState[]): Fact | undefined {
  if (full.length > 0) {
    return {
      name: "Disk",
      text: "full",
      more: `on ${full.map(({ member }) => member.name || "(unnamed)").join(", ")}`,
      isBad: true,
    };
  }
  const [least] = [...available].sort((a, b) => a.value - b.value);
  return least && { name: "Free disk space", text: humanBytes(least.value), more: `on ${least.member}` };
}

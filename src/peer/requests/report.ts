/** GET /etclite/report: fetches a peer's status report. */

import { fromBinary } from "../../codec/messages.ts";
import { parseEtcdUrl } from "../../lib/etcd-url.ts";
import { noMember } from "../../lib/ids.ts";
import type { MemberReport } from "../../server/members/member-report.ts";
import type { ReportQuery } from "../../server/peers.ts";
import type { Member } from "../../state/membership/member.ts";
import { absenceHeader, reportPath } from "../handlers/explore.ts";
import type { RequestOptions } from "./cluster.ts";
import { atFirstUrl, bodyOf } from "./first-url.ts";
import { fetchVersions } from "./versions.ts";

const responseBytesMax = 64 * 1024;

/** Short, because a user is waiting. */
const timeoutMs = 2_000;

/**
 * Fetches a member's report. etcd lacks this endpoint, so the report of an etcd member contains only its
 * version. Rejects if the member does not respond. With the ID `noMember`, any member at its URLs may.
 */
export async function fetchReport(
  member: Member,
  options: RequestOptions,
  { reconnects = false, absence }: ReportQuery = {},
): Promise<MemberReport> {
  const headers = absence
    ? { [absenceHeader]: `${absence.reason} ${encodeURIComponent(absence.member)}` }
    : {};
  const request = { method: "GET", path: reportPath, headers };
  const wait = { reconnects, timeoutMs, maxBodyBytes: responseBytesMax };

  return atFirstUrl(member.peerUrls, async (url) => {
    const response = await options.client.request(parseEtcdUrl(url), request, wait);
    if (response.status === 404) {
      const { server: version } = await fetchVersions(member, { ...options, timeoutMs });
      return { status: { version }, problem: "" };
    }

    const state = fromBinary("MemberState", bodyOf(response));
    const { status, problem, problems, metrics, etcliteVersion, secret, ignoredSettings, isServing } = state;
    const isExpectedMember = member.id === noMember || status?.header?.memberId === member.id;
    if (status === undefined || !isExpectedMember) throw new Error(`a different member responded at ${url}`);

    const details = { problems, metrics, etcliteVersion, secret, ignoredSettings, notices: state.notices };
    return { status, problem, isServing, instanceId: state.instanceId, ...details };
  });
}

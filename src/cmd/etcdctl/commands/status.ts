/** `status`: every member's problems, and whether one member may stop. */
import { setTimeout as delay } from "node:timers/promises";
import { Client, type ClientOptions } from "../../../client/client.ts";
import * as admin from "../../../client/methods/admin.ts";
import { type EtcdError, GrpcCode, hasReason } from "../../../codec/errors/etcd-error.ts";
import type { ClusterStateResponse, MemberState } from "../../../codec/gen/plain.ts";
import { messageOf } from "../../../lib/caught.ts";
import { formatGoDuration } from "../../../lib/go-duration.ts";
import { humanBytes } from "../../../lib/human-bytes.ts";
import { printable, printableJson } from "../../../lib/printable.ts";
import { withoutSecrets } from "../../../lib/without-secrets.ts";
import type { CtlCall } from "../call.ts";
import { staleTokenNotice } from "../cluster-setup.ts";
import { groupByCluster, mergeProblems } from "../cluster-views.ts";
import { memberEndpoints } from "../connect.ts";
import { diagnose } from "../diagnose.ts";
import { badArguments, Exit, ExitCode } from "../exit.ts";
import { readHostConfig } from "../host-config.ts";
import { certificateNotices, memberNameOf, rotationNotices } from "../rotation-progress.ts";
import { wrapped } from "../top-screen.ts";

/** A member waits for its witness, and then for its peers. */
const memberWaitMs = 10_000;
const retryMs = 1_000;

/** An endpoint's view of the cluster, or why it has given none. */
interface Reply {
  readonly endpoint: string;
  readonly state?: ClusterStateResponse;
  readonly error?: string;
}

/** The output of `-w json`. */
interface Summary {
  readonly ok: boolean;
  readonly mayStopOne: boolean;
  readonly verdict: string;
  readonly members: readonly MemberSummary[];
  readonly failedEndpoints: readonly { readonly endpoint: string; readonly error: string }[];
  /** The clusters of those failed endpoints that have responded. */
  readonly otherClusters: readonly OtherCluster[];
  readonly notices: readonly string[];
}

interface OtherCluster {
  readonly endpoints: readonly string[];
  readonly members: readonly MemberSummary[];
}

interface MemberSummary {
  readonly name: string;
  /** Hexadecimal. */
  readonly id: string;
  readonly role: "leader" | "follower" | "learner" | "no leader" | "no response";
  readonly clientURLs: readonly string[];
  /** Of etclite, or as in "etcd 3.7.5". Absent without a response. */
  readonly version?: string;
  readonly revision?: number;
  /** In bytes. */
  readonly dbSize?: number;
  readonly problems: readonly Problem[];
}

interface Problem {
  readonly kind: string;
  readonly text: string;
  readonly remedy: string;
  readonly critical: boolean;
  /** How long the problem has lasted. */
  readonly seconds: number;
}

export async function status(call: CtlCall): Promise<undefined> {
  const { flags, io } = call;
  if (call.args.length > 0) badArguments("status takes no arguments");

  const options = await call.clientOptions();
  const endMs = performance.now() + flags.durationMs("wait");
  const timeoutMs = flags.durationMs("command-timeout") + memberWaitMs;
  const check = async () => {
    // A member may join, move or leave during the wait.
    const endpoints = (await memberEndpoints(call)) ?? options.endpoints;
    const queryAll = () => Promise.all(endpoints.map((endpoint) => query(endpoint, options, timeoutMs)));
    const replies = await queryAll();

    // A member that has restarted between two replies looks like two servers.
    const isOneCluster = clustersIn(replies).length <= 1;
    return summarize(isOneCluster ? replies : await queryAll());
  };

  let summary = await check();
  while (!summary.ok && performance.now() + retryMs < endMs) {
    await delay(retryMs);
    summary = await check();
  }

  const notices = [...summary.notices, ...(await tokenNotices(call))];
  const report = { ...summary, notices };
  const text =
    call.format === "json"
      ? `${printableJson(JSON.stringify(report))}\n`
      : describe(report, io.screen?.columns ?? Infinity);
  io.out(withoutSecrets(text));

  if (!summary.ok) throw new Exit(ExitCode.error, printable(summary.verdict));
}

/** A notice needs no action for the cluster to be healthy, so it does not affect the exit status. */
async function tokenNotices({ hostConfigFile }: CtlCall): Promise<string[]> {
  if (hostConfigFile === undefined) return [];

  try {
    const notice = await staleTokenNotice(await readHostConfig(hostConfigFile));
    return notice === undefined ? [] : [notice];
  } catch (error) {
    return [`Cannot check whether the last token is up to date: ${messageOf(error)}`];
  }
}

/** The password is in the request, because an Authenticate call needs a quorum. */
async function query(
  endpoint: string,
  { user, ...options }: ClientOptions,
  timeoutMs: number,
): Promise<Reply> {
  // The first failure to connect ends the call, which would otherwise retry until its timeout.
  const failed = new AbortController();
  let diagnosis: ReturnType<typeof diagnose> | undefined;
  const onConnect: ClientOptions["onConnect"] = (target, error) => {
    if (!error) return;
    diagnosis ??= diagnose(target, error, options.tls);
    failed.abort();
  };

  const client = new Client({ ...options, endpoints: [endpoint], isOperator: true, onConnect });
  try {
    const state = await client.unary(admin.checkCluster, { ...user }, { timeoutMs, signal: failed.signal });
    return { endpoint, state };
  } catch (error) {
    const { code, message } = error as EtcdError;
    if (hasReason(error, "userEmpty")) {
      const remedy = options.tls?.cert
        ? "create the user that the certificate names, or set --user"
        : "set --user, or --cert and --key";
      throw new Exit(ExitCode.error, `${message}: ${remedy}`);
    }

    const lacksMethod = code === GrpcCode.unimplemented;
    const callError = lacksMethod ? "not a current etclite server: use `endpoint health`" : message;
    const connectError = (await diagnosis)?.text;
    return { endpoint, error: connectError ?? callError };
  } finally {
    client.close();
  }
}

const clustersIn = (replies: readonly Reply[]): ClusterStateResponse[][] =>
  groupByCluster(replies.flatMap(({ state }) => state ?? []));

function summarize(replies: readonly Reply[]): Summary {
  const [views = [], ...others] = clustersIn(replies);
  const listed = views[0]?.members ?? [];
  const members = summarizeMembers(views);

  const isIn = (cluster: readonly ClusterStateResponse[], { state }: Reply) =>
    state !== undefined && cluster.includes(state);
  const failedEndpoints = replies
    .filter((reply) => !isIn(views, reply))
    .map(({ endpoint, error }) => ({
      endpoint,
      error: error ?? "serves another cluster than the other endpoints",
    }));
  const otherClusters = others.map((cluster) => ({
    endpoints: replies.filter((reply) => isIn(cluster, reply)).map(({ endpoint }) => endpoint),
    members: summarizeMembers(cluster),
  }));

  const otherProblems = otherClusters.flatMap(({ members }) => members).flatMap(({ problems }) => problems);
  const problemCount = countProblems(members, failedEndpoints) + otherProblems.length;
  const risk = riskOf(views, others.length);
  const rejection = others.length === 0 ? rejectionOf(views[0]) : "";

  return {
    ok: problemCount === 0 && risk === "",
    mayStopOne: risk === "" && members.length > 1,
    verdict: verdictOf(problemCount, risk, members.length, rejection),
    members,
    failedEndpoints,
    otherClusters,
    notices: [...rotationNotices(listed), ...certificateNotices(listed), ...listed.flatMap(memberNotices)],
  };
}

function riskOf(views: readonly ClusterStateResponse[], otherClusterCount: number): string {
  if (views.length === 0) return "No member has reported its state.";

  const reported = views.find(({ risk }) => risk)?.risk ?? "";
  return otherClusterCount === 0 ? reported : `The endpoints are not one cluster. ${reported}`.trimEnd();
}

/**
 * Returns what a cluster with a leader rejects, or "". Each member's status lists the cluster's alarms, and
 * its own for a full disk or a corrupt database.
 */
function rejectionOf(view: ClusterStateResponse | undefined): string {
  if (!view?.leader) return "";

  // etcd reports only its version to its peers.
  const voters = view.members.filter(({ member, status }) => !member!.isLearner && status?.header);

  // A member may still accept writes with its own alarm, so only one that names another member is proof.
  const knowsOfCorruption = ({ member, status }: MemberState) =>
    status!.errors.some(
      (text) => text.endsWith("alarm:CORRUPT") && !text.startsWith(`memberID:${member!.ID} `),
    );
  if (voters.some(knowsOfCorruption)) return "The cluster rejects writes.";

  const lacksSpace = ({ status }: MemberState) =>
    status!.errors.some((text) => text.endsWith("alarm:NOSPACE"));
  return voters.length > 0 && voters.every(lacksSpace) ? "The cluster rejects new data." : "";
}

/** The first view lists the members. The other views add to what it says of them. */
function summarizeMembers(views: readonly ClusterStateResponse[]): MemberSummary[] {
  const [best] = views;
  if (best === undefined) return [];

  const reports = views.flatMap((view) => view.members);
  const members = best.members.map((seen) => summarizeMember(seen, reports, best.leader));
  return members.sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
}

/** `seen` and `clusterLeader` are from the best view, and `reports` from all views. */
function summarizeMember(
  seen: MemberState,
  reports: readonly MemberState[],
  clusterLeader: bigint,
): MemberSummary {
  const { ID, clientURLs } = seen.member!;

  // In a partition, the member responds in one view and not in another, and each reports different problems.
  const own = reports.filter(({ member }) => member!.ID === ID);
  const status = own.find((report) => report.status)?.status;
  const etcliteVersion = own.find((report) => report.etclite_version)?.etclite_version;
  const problems = mergeProblems(own);

  const leader = status?.header ? status.leader : clusterLeader;
  return {
    name: memberNameOf(seen),
    id: ID.toString(16),
    role: status ? roleOf(seen, leader) : "no response",
    clientURLs,
    ...(status && { version: etcliteVersion ?? `etcd ${status.version}` }),
    ...(status?.header && { revision: Number(status.header.revision), dbSize: Number(status.dbSize) }),
    problems: problems.map(({ kind, text, remedy, is_critical, age_ms }) => ({
      kind,
      text,
      remedy,
      critical: is_critical,
      seconds: Number(age_ms / 1000n),
    })),
  };
}

function roleOf({ member }: MemberState, leader: bigint): MemberSummary["role"] {
  if (leader === 0n) return "no leader";
  if (leader === member!.ID) return "leader";
  return member!.isLearner ? "learner" : "follower";
}

/** Whether one of `members` advertises `endpoint`, which the user may have given without a scheme. */
function isEndpointOf(members: Summary["members"], endpoint: string): boolean {
  const urls = members.flatMap(({ clientURLs }) => clientURLs);
  return urls.some((url) => url === endpoint || url.endsWith(`://${endpoint}`));
}

/** A member that is down or has closed its client ports has no further problem for its endpoint. */
function countProblems(members: Summary["members"], failedEndpoints: Summary["failedEndpoints"]): number {
  const isDown = ({ role, problems }: MemberSummary) => role === "no response" && problems.length > 0;
  const down = members.filter((member) => isDown(member) || isAbsent(member));
  const unexplained = failedEndpoints.filter(({ endpoint }) => !isEndpointOf(down, endpoint));

  return unexplained.length + members.flatMap(({ problems }) => problems).length;
}

const isAbsent = ({ problems }: MemberSummary): boolean => problems.some(({ kind }) => kind === "absent");

function memberNotices({ member, ignored_settings, notices }: MemberState): string[] {
  return [
    ...ignored_settings.map((text) => `${member!.name} ignores a setting: ${text}`),
    ...notices.map((text) => `${member!.name}: ${text}`),
  ];
}

/** A verdict with a problem or a risk is printed as an error, so it starts with what is wrong. */
export function verdictOf(problemCount: number, risk: string, memberCount: number, rejection = ""): string {
  const single = memberCount === 1 ? "This is the only member." : undefined;
  if (problemCount === 0) return risk || `No problems. ${single ?? "Any one member may stop."}`;

  const found = problemCount === 1 ? "1 problem." : `${problemCount} problems.`;
  if (risk === "")
    return [found, rejection, single ?? "The quorum is not at risk."].filter(Boolean).join(" ");

  // A risk to writes would suggest that they still succeed.
  return `${found} ${rejection || risk}`;
}

/** Returns the table of members, followed by paragraphs that are wrapped at `width` columns. */
function describe(summary: Summary, width: number): string {
  const { ok, verdict, members, failedEndpoints, otherClusters, notices } = summary;

  // The members of two clusters may have the same names.
  const otherMembers = otherClusters.flatMap(({ endpoints, members }) =>
    members.map((member) => ({ ...member, name: `${member.name} (via ${endpoints[0]})` })),
  );
  const paragraphs = problemParagraphs([...members, ...otherMembers]);

  // The advice for a port on which nothing listens would mislead here.
  const absent = members.filter(isAbsent);
  const unexplained = failedEndpoints.filter(({ endpoint }) => !isEndpointOf(absent, endpoint));
  paragraphs.push(unexplained.map(({ endpoint, error }) => `${endpoint}: ${error}`));

  const allRespond = members.length > 0 && members.every(({ role }) => role !== "no response");
  if (allRespond && unexplained.length > 0) {
    paragraphs.push([
      "If a member has moved or left, update --endpoints or the context in ~/.config/etclite/ctl.yaml.",
    ]);
  }

  paragraphs.push(notices.map((notice) => `Notice: ${notice}`));
  if (ok) paragraphs.push([verdict]);

  const wrap = (lines: readonly string[]) => lines.flatMap((line) => wrapped(printable(line), width));
  const blocks = [tableOf(members), ...paragraphs.map(wrap)].map((lines) => lines.join("\n"));
  return `${blocks.filter((block) => block !== "").join("\n\n")}\n`;
}

function tableOf(members: Summary["members"]): string[] {
  if (members.length === 0) return [];

  const header = ["MEMBER", "ROLE", "REVISION", "DB SIZE", "ENDPOINT", "VERSION"];
  const body = members.map(({ name, role, revision, dbSize, clientURLs, version }) => [
    name,
    role,
    String(revision ?? "-"),
    dbSize === undefined ? "-" : humanBytes(dbSize),
    clientURLs[0] ?? "-",
    version ?? "-",
  ]);
  const rows = [header, ...body].map((row) => row.map(printable));

  const widths = header.map((_, column) => Math.max(...rows.map((row) => row[column]!.length)));
  const pad = (cell: string, column: number) => cell.padEnd(widths[column]!);
  return rows.map((row) => row.map(pad).join("  ").trimEnd());
}

/** Returns one paragraph for each remedy, with the problems that it solves. */
function problemParagraphs(members: Summary["members"]): string[][] {
  const problems = members.flatMap(({ name, problems }) => problems.map((problem) => ({ name, ...problem })));
  const byRemedy = Map.groupBy(problems, ({ remedy }) => remedy);

  return [...byRemedy].map(([remedy, group]) => {
    const lines = group.map(({ name, text, seconds }) => {
      const duration = seconds > 0 ? ` (for ${formatGoDuration(1000 * seconds)})` : "";
      return `${name}: ${text}${duration}`;
    });
    return [...lines, `Remedy: ${remedy}`];
  });
}

/** `import`: validates files of keys, roles and users, and writes what differs. See provision/DESIGN.md. */

import type { ClientOptions } from "../../../client/client.ts";
import { ClientError } from "../../../client/client-error.ts";
import { GrpcCode, hasReason } from "../../../codec/errors/etcd-error.ts";
import { toBinaryKey } from "../../../lib/binary-key.ts";
import { displayKey } from "../../../lib/binary-text.ts";
import { messageOf } from "../../../lib/caught.ts";
import { printableMessage } from "../../../lib/printable.ts";
import { type ProgressBar, progressBar } from "../../../lib/progress-bar.ts";
import { MiB } from "../../../lib/scales.ts";
import { AccountQueue } from "../../../provision/cluster/account-queue.ts";
import { divide, findDenied } from "../../../provision/cluster/batches.ts";
import { avoidingFrozenMembers, ClusterConnection } from "../../../provision/cluster/connection.ts";
import { type Change, planAccounts } from "../../../provision/cluster/plan-accounts.ts";
import { type KeyChange, type KeyPlan, planKeys } from "../../../provision/cluster/plan-keys.ts";
import {
  type AccountNames,
  onlyInCluster,
  remoteAccounts,
} from "../../../provision/cluster/remote-accounts.ts";
import { type Batch, ConflictError, writeBatch } from "../../../provision/cluster/transactions.ts";
import type { Content } from "../../../provision/file/content.ts";
import { FileError } from "../../../provision/file/node.ts";
import { readFiles } from "../../../provision/file/read-files.ts";
import { withSlash } from "../../../provision/file/under-prefix.ts";
import { ignoreBrokenPipes } from "../../../runtime/process/stdio.ts";
import type { SpareMemory } from "../../../runtime/spare-memory.ts";
import type { CtlCall } from "../call.ts";
import { callerName } from "../caller-name.ts";
import { badArguments, Exit, ExitCode, orExit } from "../exit.ts";
import { ImportReport } from "../print/import-report.ts";
import { untilSignal } from "../signals.ts";
import { bytesOf } from "../words.ts";

/** The largest message of gRPC. The server's limit is probed, and may exceed the client's default. */
const messageBytesMax = 2 ** 31 - 1;
/** What the comparison of one page of the cluster's keys allocates. */
const pageGarbageBytes = 8 * MiB;

/** Changes that are applied together or not at all. */
interface Step {
  readonly changes: readonly Change[];
  /** Resolves to false if the step has turned out to be unnecessary. */
  apply(): Promise<boolean>;
}

interface Plan {
  readonly keys: KeyPlan;
  readonly batches: readonly Batch[];
  readonly accounts: AccountQueue;
  /** Undefined if the files have no accounts, or the user may not list them. */
  readonly onlyInCluster: AccountNames | undefined;
  /** Set if the user may read the keys, which is enough to show the plan, but may not write them. */
  readonly denied: Error | undefined;
}

export async function importFiles(call: CtlCall): Promise<undefined> {
  const { args, flags, io } = call;
  if (args.length === 0) badArguments("import needs a file, or - for standard input");

  const pruned = flags.strings("prune").map((prefix) => toBinaryKey(bytesOf(prefix)));
  if (pruned.includes("")) badArguments("--prune needs a prefix that is not empty");

  // An unset variable must not make a copy overwrite its original.
  const under = flags.isGiven("under") ? toBinaryKey(bytesOf(flags.string("under"))) : undefined;
  if (under === "") badArguments("--under needs a prefix that is not empty");

  // With `--under /app --prune /app`, the file says nothing about /apple.
  const prefixes = pruned.map((prefix) => (prefix === under ? withSlash(prefix) : prefix));

  const options = await call.clientOptions();
  call.checkFormatIsSimpleOrJson();
  const memory = await io.spareMemory();
  const reading = readFiles(args, io.env, io.readAll, memory, under);
  const content = await orExit(reading, ExitCode.invalidInput, printableMessage);
  for (const warning of content.warnings) io.err(`Warning: ${printableMessage(warning)}\n`);
  checkPrefixes(content, prefixes);

  ignoreBrokenPipes();
  const client = await call.connect({ maxSendBytes: messageBytesMax, ...avoidingFrozenMembers(options) });
  const bar = progressBar(io, "Importing:");
  try {
    const connection = new ClusterConnection(client, flags.durationMs("command-timeout"));
    const plan = await orExit(makePlan(connection, content, prefixes, options, bar, memory));
    await carryOut(call, connection, plan, bar, client.closed);
  } finally {
    bar.end();
    client.close();
  }
}

/** A mistyped prefix or an empty export would delete everything below the prefix. */
function checkPrefixes({ keys }: Content, prefixes: readonly string[]): void {
  const unused = prefixes.find((prefix) => !keys.some(({ key }) => key.startsWith(prefix)));
  if (unused === undefined) return;

  const problem = `--prune ${displayKey(unused)}: the files have no key below this prefix`;
  const example = keys[0] === undefined ? "" : `; their first is ${displayKey(keys[0].key)}`;
  const remedy = "Correct the prefix. Only if you mean to delete all of its keys, use del --prefix";
  throw new Exit(ExitCode.invalidInput, `${problem}${example}. ${remedy}`);
}

async function makePlan(
  connection: ClusterConnection,
  content: Content,
  prefixes: readonly string[],
  options: ClientOptions,
  bar: ProgressBar,
  memory: SpareMemory,
): Promise<Plan> {
  const accounts = await accountPlan(connection, content, options);

  const onProgress = (count: number): void => {
    // The runtime would let the values that have been compared pile up to the size of the file.
    memory.makeRoom(pageGarbageBytes);
    bar.at(count, content.keys.length, "comparing");
  };
  const keys = await planKeys(connection, content.keys, prefixes, onProgress, memory.bytes());
  const batches = await divide(connection, keys.changes);

  return { keys, batches, ...accounts, denied: await findDenied(connection, keys.changes) };
}

async function accountPlan(
  connection: ClusterConnection,
  content: Content,
  options: ClientOptions,
): Promise<Pick<Plan, "accounts" | "onlyInCluster">> {
  const store = remoteAccounts(connection);
  const hasAccounts = content.absent !== undefined;
  const caller = hasAccounts ? callerName(options) : "";

  let accounts: AccountQueue | undefined;
  try {
    accounts = new AccountQueue(store, content, caller, await planAccounts(store, content, caller));

    // Any user may read its own roles. Only those who may also change them get these lists.
    return { accounts, onlyInCluster: hasAccounts ? await onlyInCluster(connection, content) : undefined };
  } catch (error) {
    if (!hasReason(error, "permissionDenied")) throw error;
    if (accounts?.count === 0) return { accounts, onlyInCluster: undefined };
    throw new Error(`${messageOf(error)}: importing roles and users requires the role root`);
  }
}

/** A generator, so that the descriptions of all steps are never in memory together. */
function* stepsOf(connection: ClusterConnection, { batches, accounts }: Plan): Generator<Step> {
  for (const batch of batches) {
    yield { changes: batch.map(changeOf), apply: () => writeBatch(connection, batch).then(() => true) };
  }

  for (let change = accounts.take(); change !== undefined; change = accounts.take()) {
    const taken = change;
    yield { changes: [taken], apply: () => accounts.apply(taken) };
  }
}

function changeOf({ key, wanted, modRevision, isPlainPut }: KeyChange): Change {
  const write = modRevision === 0n ? "create" : "update";
  const change = { action: wanted === undefined ? "delete" : write, kind: "key", name: key } as const;
  return isPlainPut
    ? { ...change, detail: "not compared, because it is too large for a transaction" }
    : change;
}

async function carryOut(
  call: CtlCall,
  connection: ClusterConnection,
  plan: Plan,
  bar: ProgressBar,
  done: AbortSignal,
): Promise<void> {
  const { keys, batches, accounts, denied } = plan;
  const isDryRun = call.flags.bool("dry-run");
  if (denied && !isDryRun) throw new Exit(ExitCode.error, denied.message);

  const report = new ImportReport(call.io, {
    ...plan,
    transactionCount: batches.length,
    isDryRun,
    isJson: call.format === "json",
  });
  const total = (): number => keys.changes.length + accounts.count;
  let applied = 0;
  const stop = (status: number, cause: string, uncertain: readonly Change[] = []): never => {
    bar.end();
    report.endEarly(uncertain);
    const further = uncertain.length > 0 ? `, and possibly the next ${uncertain.length}` : "";
    const state = `Applied ${applied} of ${total()} changes${further}`;
    throw new Exit(status, `${cause}. ${state}. Run the command again to complete the import`);
  };

  // A step that has been sent is awaited, so that its outcome is known.
  const interrupted = untilSignal(done);
  for (const { changes, apply } of stepsOf(connection, plan)) {
    if (interrupted.aborted) stop(ExitCode.interrupted, "interrupted");

    const fail = (error: unknown): never =>
      stop(ExitCode.error, messageOf(error), isRejection(error) ? [] : changes);
    const isApplied = isDryRun || (await apply().catch(fail));
    if (!isApplied) continue;

    applied += changes.length;
    if (call.io.screen) bar.end();
    report.add(changes);
    bar.at(applied, total(), "writing");
  }

  bar.end();
  report.end();
  if (denied) throw new Exit(ExitCode.error, denied.message);
}

const rejectionCodes: readonly GrpcCode[] = [
  GrpcCode.invalidArgument,
  GrpcCode.notFound,
  GrpcCode.permissionDenied,
  GrpcCode.resourceExhausted,
  GrpcCode.failedPrecondition,
];

/** Whether the server has answered that it did not apply the step. */
function isRejection(error: unknown): boolean {
  if (error instanceof FileError) return true;
  if (error instanceof ConflictError) return !error.mayBeApplied;
  return error instanceof ClientError && rejectionCodes.includes(error.code);
}

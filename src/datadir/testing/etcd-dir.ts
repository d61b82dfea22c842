/** Creates etcd data directories for tests by exporting etclite ones. */
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { EntryType, emptyConfState } from "../../codec/raftpb/entry.ts";
import { type MemberId, noMember, type RaftIndex, type Term } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { openBackend } from "../../storage/backend/open.ts";
import { HistoryBuilder } from "../../storage/backend/testing/history-builder.ts";
import { createWal } from "../create-wal.ts";
import { exportToEtcd } from "../etcd/export-etcd.ts";

/** The encoded `etcdserverpb.Metadata` of member 2a. */
export const etcdMetadata = Uint8Array.of(8, 0x2a, 16, 7);

const twoKeys = (): HistoryBuilder => new HistoryBuilder().put("a", "1").put("b", "2");

/** Creates and returns `dir`, with entries up to 5 applied and one more in the WAL. */
export async function createEtcdDir(dir: string, history = twoKeys()): Promise<string> {
  const etcliteDir = `${dir}-ours`;
  const member = join(etcliteDir, "member");
  const term = 2 as Term;
  mkdirSync(member, { recursive: true });
  const backend = await openBackend({ kind: "sqlite", dir: join(member, "snap", "etclite", "store") });
  history.meta("meta", "confState", '{"voters":[42],"auto_leave":false}');
  await backend.write({ ...history.memtable(), appliedIndex: 5 as RaftIndex, appliedTerm: term });
  await backend.close();
  await createWal(join(member, "wal"), {
    metadata: etcdMetadata,
    snapshot: { index: 5 as RaftIndex, term, confState: { ...emptyConfState, voters: [42n as MemberId] } },
    entries: [{ type: EntryType.normal, term, index: 6 as RaftIndex, data: new Uint8Array(0) }],
    hardState: { term, vote: noMember, commit: 5 as RaftIndex },
  });
  await exportToEtcd({ dataDir: etcliteDir, walDir: undefined, to: dir }, silentLogger);
  rmSync(etcliteDir, { recursive: true });
  return dir;
}

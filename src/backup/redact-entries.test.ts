import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { entryOverheadBytes, writeEntry } from "../codec/entry-record.ts";
import { schemaOf } from "../codec/messages.ts";
import { decodeRaftRequest, encodeRaftRequest } from "../codec/raft-internal.ts";
import { EntryType } from "../codec/raftpb/entry.ts";
import type { RaftIndex, Revision, Term } from "../lib/ids.ts";
import { kindOf } from "../state/requests/all-kinds.ts";
import { authenticate } from "../state/requests/auth/authenticate.ts";
import { authUserAdd } from "../state/requests/auth/user-add.ts";
import { authUserChangePassword } from "../state/requests/auth/user-change-password.ts";
import { put } from "../state/requests/kv/put.ts";
import { proposalOf } from "../state/requests/message-kind.ts";
import { EntriesWriter, readEntriesFile } from "./entries-file.ts";

const header = { id: 7n, username: "root", authRevision: 3 };

function recordOf({ kind, bytes }: { kind: { field: number }; bytes: Uint8Array }, at: number): Uint8Array {
  const data = encodeRaftRequest(header, kind.field, bytes);
  const record = new Uint8Array(entryOverheadBytes + data.length);
  const entry = { type: EntryType.normal, term: 2 as Term, index: (at + 1) as RaftIndex, data };
  return record.subarray(0, writeEntry(record, 0, entry));
}

describe("redaction of archived entries", () => {
  it("clears tokens and plaintext passwords and keeps everything that a restore applies", () => {
    const write = { kind: put, bytes: Uint8Array.of(0x0a, 1, 0x6b) };
    const user = { name: "alice", hashedPassword: "aGFzaA==" };
    const given = [
      write,
      proposalOf(authenticate, { name: "alice", password: "MARKER", simpleToken: "MARKER" }),
      proposalOf(authUserAdd, { ...user, password: "MARKER" }),
      write,
      proposalOf(authUserChangePassword, { ...user, password: "MARKER" }),
      write,
    ];
    const expected = [
      write,
      proposalOf(authenticate, { name: "alice" }),
      proposalOf(authUserAdd, user),
      write,
      proposalOf(authUserChangePassword, user),
      write,
    ];
    const records = Buffer.concat(given.map(recordOf));
    const lastIndex = given.length as RaftIndex;
    const writer = new EntriesWriter();
    writer.addRun({ records, firstIndex: 1 as RaftIndex, lastIndex });
    writer.addRecoveryPoint({ atMs: 1, index: lastIndex, revision: 4 as Revision });
    const read = [...readEntriesFile("file", new Uint8Array(Buffer.concat(writer.finish().chunks)))];
    assert.deepEqual(
      read.flatMap((record) => ("entry" in record ? [decodeRaftRequest(record.entry.data)] : [])),
      expected.map(({ kind, bytes }) => ({ header, body: { kind: "request", field: kind.field, bytes } })),
    );
    assert.ok(records.includes("MARKER"), "the WAL's own buffer was modified");
  });

  it("covers every request that has a password or token field", () => {
    for (const { number: field, message } of schemaOf("InternalRaftRequest").fields) {
      const names = message ? message.fields.map(({ name }) => name) : [];
      const hasSecret = names.some((name) => /^password$|token|secret/i.test(name));
      assert.equal(kindOf(field).redact !== undefined, hasSecret, `field ${field}`);
    }
  });
});

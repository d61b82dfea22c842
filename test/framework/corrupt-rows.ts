/** Corrupts the rows that a start reads, in the database of a stopped member. */
import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { Auth, Lease } from "../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { sqliteDriver } from "../../src/runtime/sqlite/sqlite-driver.ts";
import type { TestClient } from "./test-client.ts";

const metaRow = (bucket: string) =>
  `meta SET row_check = row_check + 1 WHERE bucket = '${bucket}' AND key = (SELECT min(key) FROM meta WHERE bucket = '${bucket}')`;

const updateByKind = {
  member: metaRow("members"),
  role: metaRow("authRoles"),
  user: metaRow("authUsers"),
  lease: metaRow("lease"),
  state: "state SET revision = revision + 1",
};

export type RowKind = keyof typeof updateByKind;
export const rowKinds = Object.keys(updateByKind) as RowKind[];

const storesDirOf = (dataDir: string) => join(dataDir, "member", "snap", "etclite");

/** Makes sure that there is a row of each kind. */
export async function createRows(client: TestClient): Promise<void> {
  await client.call(Auth.method.roleAdd, { name: "reader" });
  await client.call(Auth.method.userAdd, { name: "guest", options: { noPassword: true } });
  await client.call(Lease.method.leaseGrant, { TTL: 3_600n });
}

/** Makes one row fail its checksum. */
export async function corruptRow(dataDir: string, kind: RowKind): Promise<void> {
  const files = ["store", "store.2"].map((name) => join(storesDirOf(dataDir), name, "store.db"));
  const database = (await sqliteDriver()).open(files.find(existsSync)!, { readOnly: false });
  try {
    const { changes } = database.prepare(`UPDATE ${updateByKind[kind]}`).run();
    assert.equal(Number(changes), 1);
  } finally {
    database.close();
  }
}

/** The directories into which a member has moved unusable data. */
export const quarantinesOf = ({ dataDir }: { readonly dataDir: string }): string[] =>
  readdirSync(storesDirOf(dataDir))
    .filter((name) => name.startsWith("lost-"))
    .map((name) => join(storesDirOf(dataDir), name));

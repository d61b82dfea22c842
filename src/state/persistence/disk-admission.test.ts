import assert from "node:assert/strict";
import { it } from "node:test";
import { errors as etcdErrors } from "../../codec/errors/table.ts";
import { emptyPutRequest } from "../../codec/put.ts";
import type { Entry } from "../../codec/raftpb/entry.ts";
import type { MemberId } from "../../lib/ids.ts";
import { Proposals } from "../apply/proposal.ts";
import { put } from "../requests/kv/put.ts";
import { leaseRevoke } from "../requests/lease/lease-revoke.ts";
import type { ProposedRequest } from "../requests/request-kind.ts";
import { DiskAdmission } from "./disk-admission.ts";

function setUp(spareBytes: number, reservedForDeletionsBytes = 0) {
  const proposals = new Proposals(1n as MemberId, 0n);
  const store = { overlayBytes: 0 };
  const diskSpace = {
    isFull: false,
    reservedForDeletionsBytes,
    unmeasuredBytesMax: undefined as number | undefined,
    measureFreeBytes: () => Number.POSITIVE_INFINITY,
    whenFull: async () => void Object.assign(diskSpace, { isFull: true }),
  };
  const flush = async () => {
    spareBytes -= store.overlayBytes;
    store.overlayBytes = 0;
  };
  const sync = async () => {
    spareBytes = Math.min(spareBytes, diskSpace.measureFreeBytes());
  };
  const backend = { sizes: () => ({ totalBytes: 0, inUseBytes: 0, spareBytes }), sync };
  const member = { isAboutToClose: false };
  const admission = new DiskAdmission({
    backend,
    store,
    writer: { flush },
    diskSpace,
    proposals,
    diskFullError: etcdErrors.noSpace,
    delaysRejection: () => member.isAboutToClose,
  });
  const errors: unknown[] = [];
  const entry = (request: object) =>
    proposals.entry(request as ProposedRequest, 0, (error) => errors.push(error?.reason));
  const putOf = (bytes: number) => {
    const value = new Uint8Array(bytes);
    return entry({ kind: put, request: { ...emptyPutRequest(), value }, bytes: value });
  };
  const revoke = () => entry({ kind: leaseRevoke, request: 1n, bytes: new Uint8Array(2) });
  /** Offers `entries` twice, as the proposal queue does. */
  const offer = async (entries: Entry[]) => {
    assert.equal(admission.admit(entries, 0), 0);
    await new Promise((resolve) => setImmediate(resolve));
    return admission.admit(entries, 0);
  };
  return { admission, member, diskSpace, store, errors, putOf, revoke, offer };
}

it("makes writes wait for the earlier ones, and rejects none that fits", async () => {
  const { admission, store, errors, putOf, revoke, offer } = setUp(1_000_000);
  const entries = [putOf(40_000), putOf(40_000), putOf(40_000)];
  assert.equal(admission.admit(entries, 0), 2);
  assert.equal(admission.admit([revoke(), ...entries], 200_000), 1);
  store.overlayBytes = 300_000;
  assert.equal(await offer([putOf(300_000), putOf(1)]), 1);
  assert.deepEqual(errors, []);
});

it("declares the disk full before a write that does not fit, and fails only the leading writes", async () => {
  const { admission, errors, putOf, revoke, offer } = setUp(100_000);
  const entries = [putOf(60_000), putOf(1), revoke(), putOf(1)];
  assert.equal(await offer(entries), 0);
  assert.deepEqual(errors, ["noSpace", "noSpace"]);
  assert.equal(admission.admit(entries.slice(2), 0), 1);
});

it("rejects no write until the member knows where to send its client", async () => {
  const { admission, member, errors, putOf, offer } = setUp(100_000);
  const entries = [putOf(60_000)];
  member.isAboutToClose = true;
  assert.equal(await offer(entries), 0);
  assert.deepEqual(errors, []);

  member.isAboutToClose = false;
  assert.equal(admission.admit(entries, 0), 0);
  assert.deepEqual(errors, ["noSpace"]);
});

it("lets new data take the space for deletions that the reserve holds", async () => {
  const { admission, errors, putOf, offer } = setUp(-900_000, 1_000_000);
  assert.equal(admission.admit([putOf(5_000)], 0), 1);
  assert.equal(await offer([putOf(60_000)]), 0);
  assert.deepEqual(errors, ["noSpace"]);
});

it("measures the free space before it admits more than a small reserve could take", async () => {
  const { admission, diskSpace, putOf, offer } = setUp(1e9);
  diskSpace.unmeasuredBytesMax = 100_000;
  assert.equal(admission.admit([putOf(1_000_000), putOf(1_000_000)], 0), 2);

  diskSpace.measureFreeBytes = () => 0;
  assert.equal(admission.admit([putOf(60_000)], 0), 1);
  assert.equal(await offer([putOf(60_000)]), 0);
});

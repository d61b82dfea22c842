import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { errors } from "../../codec/errors/table.ts";
import { encode } from "../../codec/messages.ts";
import { put } from "../../state/requests/kv/put.ts";
import type { ProposedRequest, RequestOrigin } from "../../state/requests/request-kind.ts";
import { AuditLog } from "./audit-log.ts";

const origin: RequestOrigin = {
  path: "/etcdserverpb.KV/Put",
  peer: { address: "10.0.0.7:4711", certificateCommonName: "apiserver" },
  metadata: new Map([["x-forwarded-for", "192.0.2.1"]]),
};

function setUp() {
  const lines: string[] = [];
  const log = new AuditLog({ write: (line) => void lines.push(line), wallMs: () => 0 });
  const bytes = encode("PutRequest", { key: Buffer.from("k"), value: Buffer.from("secret") });
  const proposal = { kind: put, request: put.decode(bytes), bytes, origin } as unknown as ProposedRequest;
  return { log, proposal, records: () => lines.map((line) => JSON.parse(line)) };
}

const callerFields = {
  time: "1970-01-01T00:00:00.000Z",
  certificate: "apiserver",
  address: "10.0.0.7:4711",
  forwarded_for: "192.0.2.1",
  call: "/etcdserverpb.KV/Put",
};

describe("an audit record", () => {
  it("includes the client certificate and the forwarded address", () => {
    const { log, proposal, records } = setUp();
    log.recordProposal(proposal, undefined, { prevKv: undefined }, 7);
    assert.deepEqual(records(), [{ ...callerFields, changes: [{ put: "k" }], revision: 7 }]);
  });

  it("marks a request with an unknown outcome as uncertain", () => {
    const { log, proposal, records } = setUp();
    log.recordProposal(proposal, errors.timeout(), undefined, 7);
    assert.deepEqual(records(), [
      { ...callerFields, request: { key: "k" }, uncertain: "etcdserver: request timed out" },
    ]);
  });

  it("goes to the denials if it timed out and its caller has no permission", () => {
    const lines = { changes: 0, denials: 0 };
    const log = new AuditLog({
      write: () => lines.changes++,
      writeDenial: () => lines.denials++,
      wallMs: () => 0,
    });
    log.recordProposal(setUp().proposal, errors.timeout(), undefined, 7, () => false);
    assert.deepEqual(lines, { changes: 0, denials: 1 });
  });

  it("is written for a failed request only if it was applied", () => {
    const { log, proposal, records } = setUp();
    log.recordProposal(proposal, errors.noSpace(), undefined, 7);
    log.recordProposal(proposal, errors.leaseNotFound(), undefined, 7);
    assert.deepEqual(records(), []);
    log.recordProposal(proposal, errors.noSpace(), { prevKv: undefined }, 8);
    assert.equal(records()[0].revision, 8);
  });
});

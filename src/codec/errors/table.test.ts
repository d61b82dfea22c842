import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { EtcdError, GrpcCode, hasReason } from "./etcd-error.ts";
import { parseReason } from "./reasons.ts";
import { codeNames, errors, goStatusText, malformedRequest, malformedStreamMessage } from "./table.ts";

/**
 * Transcribed by hand from etcd 3.7.4, independently of the table, so that a typo in either one fails the
 * test.
 */
const checkedByHand: [keyof typeof errors, number, string][] = [
  ["emptyKey", 3, "etcdserver: key is not provided"],
  ["keyNotFound", 3, "etcdserver: key not found"],
  ["duplicateKey", 3, "etcdserver: duplicate key given in txn request"],
  ["tooManyOps", 3, "etcdserver: too many operations in txn request"],
  ["compacted", 11, "etcdserver: mvcc: required revision has been compacted"],
  ["futureRev", 11, "etcdserver: mvcc: required revision is a future revision"],
  ["noSpace", 8, "etcdserver: mvcc: database space exceeded"],
  ["leaseNotFound", 5, "etcdserver: requested lease not found"],
  ["leaseExist", 9, "etcdserver: lease already exists"],
  ["leaseTtlTooLarge", 11, "etcdserver: too large lease TTL"],
  ["memberNotFound", 5, "etcdserver: member not found"],
  ["peerUrlExist", 9, "etcdserver: Peer URLs already exists"],
  ["requestTooLarge", 3, "etcdserver: request is too large"],
  ["userNotFound", 9, "etcdserver: user name not found"],
  ["authFailed", 3, "etcdserver: authentication failed, invalid user ID or password"],
  ["permissionDenied", 7, "etcdserver: permission denied"],
  ["invalidAuthToken", 16, "etcdserver: invalid auth token"],
  ["authOldRevision", 3, "etcdserver: revision of auth store is old"],
  ["noLeader", 14, "etcdserver: no leader"],
  ["notLeader", 9, "etcdserver: not leader"],
  ["stopped", 14, "etcdserver: server stopped"],
  ["timeout", 14, "etcdserver: request timed out"],
  ["corrupt", 15, "etcdserver: corrupt cluster"],
  ["notSupportedForLearner", 9, "etcdserver: rpc not supported for learner"],
  ["downgradeInProcess", 9, "etcdserver: cluster has a downgrade job in progress"],
];

describe("error table", () => {
  it("matches etcd's codes and messages", () => {
    for (const [name, code, text] of checkedByHand) {
      assert.equal(errors[name].code, code, name);
      assert.equal(errors[name].text, text, name);
    }
  });

  it("has unique messages, because clients identify errors by text", () => {
    const texts = Object.values(errors).map((factory) => factory.text);
    assert.equal(new Set(texts).size, texts.length);
  });

  it("creates errors with the caller's stack trace", () => {
    for (const factory of Object.values(errors)) {
      const error = factory();
      assert.ok(error instanceof EtcdError && error instanceof Error);
      assert.equal(error.code, factory.code);
      assert.equal(error.message, factory.text);
    }
    assert.match(String(errors.compacted().stack), /table\.test/);
    const stopped = errors.stopped();
    assert.equal(EtcdError.from(stopped), stopped);
    assert.equal(EtcdError.from(new TypeError("x")).code, GrpcCode.unknown);
  });

  it("gives each error the reason that its text maps to", () => {
    for (const [reason, create] of Object.entries(errors)) {
      assert.equal(create().reason, reason);
      assert.equal(parseReason(create.text), reason);
    }
    assert.ok(hasReason(errors.timeout(), "noLeader", "timeout"));
    assert.ok(!hasReason(errors.timeoutDueToLeaderFail(), "timeout"));
    assert.ok(!hasReason(new Error(errors.timeout.text), "timeout"));
  });

  it("finds a reason inside a text only among the given ones", () => {
    const fromPeer = "membership: can only promote a learner member which is in sync with leader\n";
    assert.equal(parseReason(fromPeer), undefined);
    assert.equal(parseReason(fromPeer, ["learnerNotReady", "memberNotLearner"]), "learnerNotReady");
    assert.equal(parseReason(fromPeer, ["compacted"]), undefined);
  });

  it("uses grpc-go's status code names", () => {
    for (const [name, code] of Object.entries(GrpcCode)) {
      assert.equal(codeNames[code]?.toLowerCase(), name.toLowerCase());
    }
    assert.equal(
      goStatusText(errors.permissionDenied()),
      "rpc error: code = PermissionDenied desc = etcdserver: permission denied",
    );
  });

  it("reports malformed messages with grpc-go's text", () => {
    const reason = "proto: cannot parse invalid wire-format data";
    assert.equal(malformedRequest(reason).code, GrpcCode.internal);
    assert.equal(malformedRequest(reason).message, `grpc: error unmarshalling request: ${reason}`);
    assert.equal(
      malformedStreamMessage(reason).message,
      `grpc: failed to unmarshal the received message: ${reason}`,
    );
  });
});

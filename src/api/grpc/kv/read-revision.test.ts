import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { PermissionType } from "../../../codec/auth-row.ts";
import type { EtcdError } from "../../../codec/errors/etcd-error.ts";
import {
  RangeRequestSchema,
  RangeResponseSchema,
  RangeStreamResponseSchema,
} from "../../../codec/gen/etcdserverpb/rpc_pb.ts";
import { headerPrefix } from "../../../codec/header.ts";
import { finish, type Steps } from "../../../lib/steps.ts";
import { FakeClock } from "../../../lib/testing/fake-clock.ts";
import { OpenStreams } from "../../../server/auth/open-streams.ts";
import { HeavyWork } from "../../../server/memory/heavy-work.ts";
import { AuthState } from "../../../state/auth/auth-state.ts";
import { addRole, grantPermission, revokePermission } from "../../../state/auth/roles.ts";
import { enableAuth } from "../../../state/auth/switch.ts";
import { addUser, grantRole } from "../../../state/auth/users.ts";
import { storeFixture } from "../../../state/mvcc/testing/fixture.ts";
import type { GrpcCall } from "../../../transport/grpc.ts";
import type { RpcMethod, ServiceDependencies } from "../method.ts";
import type { ServerView } from "../server-view.ts";
import { rangeMethod } from "./range.ts";
import { rangeStreamMethod } from "./range-stream.ts";

const text = new TextEncoder();
const everything = toBinary(
  RangeRequestSchema,
  create(RangeRequestSchema, { key: text.encode("a"), rangeEnd: text.encode("z") }),
);

/**
 * Returns the response of a call whose read is delayed until another key has been written and `meanwhile` has
 * run.
 */
function delayedReadResponse(
  method: RpcMethod,
  auth: object = { enabled: false, state: { enabled: false }, streams: new OpenStreams(new AuthState()) },
  meanwhile = () => {},
): Uint8Array {
  const { store, put } = storeFixture();
  put("b");
  const later: (() => void)[] = [];
  const headerAt = (revision: number) => ({
    prefix: headerPrefix({ clusterId: 1n, memberId: 2n }),
    revision,
    raftTerm: 3,
  });
  const server = {
    store,
    auth,
    settings: {},
    heavyWork: new HeavyWork(new FakeClock()),
    readTimes: { now: () => 0, range: () => {}, rangeStream: () => {} },
    linearizable: (ready: () => void) => ready(),
    header: () => headerAt(store.revision),
    headerAt,
    runSteps: <T>(steps: Steps<T>, done: (value: T) => void, failed: (error: EtcdError) => void) =>
      later.push(() => {
        let value: T;
        try {
          value = finish(steps);
        } catch (error) {
          failed(error as EtcdError);
          return;
        }
        done(value);
      }),
  };
  const messages: Uint8Array[] = [];
  const call = {
    peer: {},
    metadata: new Map([["token", "t"]]),
    write: (message: Uint8Array) => messages.push(message) > 0,
    respondParts: (parts: readonly Uint8Array[]) => messages.push(...parts),
    end: () => {},
    fail(error: EtcdError) {
      throw error;
    },
    onDrain: () => {},
    onCancel: () => {},
  };
  const handler = method.handler(server as unknown as ServerView, {} as ServiceDependencies);
  handler.onRequest(call as unknown as GrpcCall, everything);
  put("c");
  meanwhile();
  // A restarted read is appended to this list.
  for (const run of later) run();
  return Buffer.concat(messages);
}

describe("A delayed range read", () => {
  it("reports the revision that it read in the header", () => {
    const { header, kvs } = fromBinary(RangeResponseSchema, delayedReadResponse(rangeMethod));
    assert.deepEqual([kvs.length, header!.revision], [2, 3n]);
  });

  it("reports that revision for RangeStream too", () => {
    const { rangeResponse } = fromBinary(RangeStreamResponseSchema, delayedReadResponse(rangeStreamMethod));
    assert.deepEqual([rangeResponse!.kvs.length, rangeResponse!.header!.revision], [2, 3n]);
  });

  it("succeeds after a change of users or roles only if it is still permitted", () => {
    for (const method of [rangeMethod, rangeStreamMethod]) {
      const state = new AuthState();
      for (const name of ["root", "alice"]) addUser(state, { name, hashedPassword: "", noPassword: true });
      addRole(state, "r");
      const all = { key: text.encode("a"), rangeEnd: text.encode("z") };
      grantPermission(state, "r", { type: PermissionType.read, ...all });
      grantRole(state, "root", "root");
      grantRole(state, "alice", "r");
      enableAuth(state);
      const identify = () => ({ username: "alice", authRevision: state.revision });
      const auth = { enabled: true, state, identify, streams: new OpenStreams(state) };
      assert.ok(delayedReadResponse(method, auth, () => addRole(state, "other")).length > 0);
      const revoke = () => {
        revokePermission(state, "r", all);
        auth.streams.recheck();
      };
      assert.throws(() => delayedReadResponse(method, auth, revoke), { message: /permission denied/ });
    }
  });
});

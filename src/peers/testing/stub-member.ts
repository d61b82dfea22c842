/** A stub `LocalMember` that ignores all input, with per-test overrides. */
import type { LocalMember } from "../local-member.ts";

const unknown = () => Promise.reject(new Error("not implemented by the stub member"));

export function stubMember(changes: Partial<LocalMember>): LocalMember {
  return {
    cluster: { members: () => [], downgrade: { enabled: false, targetVersion: "" } },
    versions: { server: "3.7.4", cluster: "3.7.0", storage: "3.7.0" },
    members: { promoteHere: unknown },
    receive() {},
    receiveSnapshot: async () => {},
    reportUnreachable() {},
    isRemoved: () => false,
    wasRemoved() {},
    report: () => ({ problem: "" }),
    auditLines: async () => [],
    bootstrapStatus: () => undefined,
    join: () => undefined,
    joinHere: () => undefined,
    linearizable: (ready) => queueMicrotask(ready),
    peerHash: unknown,
    renewLeasesHere: unknown,
    leaseTimesHere: unknown,
    ...changes,
  };
}

/** A stub `LocalMember` that ignores all input, with per-test overrides. */
import type { LocalMember, LocalRaftLog } from "../local-member.ts";

const unknown = () => Promise.reject(new Error("not implemented by the stub member"));

export type StubOverrides = Partial<LocalMember & LocalRaftLog>;

/** The stub is its own log, so a test overrides both in one object. */
export function stubMember(changes: StubOverrides): LocalMember & LocalRaftLog {
  const stub: LocalMember & LocalRaftLog = {
    get log() {
      return stub;
    },
    cluster: { members: () => [], downgrade: { enabled: false, targetVersion: "" } },
    versions: { server: "3.7.4", cluster: "3.7.0", storage: "3.7.0" },
    reconfiguration: { promoteHere: unknown },
    receive() {},
    receiveSnapshot: async () => {},
    reportUnreachable() {},
    isRemoved: () => false,
    wasRemoved() {},
    report: () => ({ problem: "" }),
    auditLines: async () => [],
    maintenance: { runHere: unknown },
    bootstrapStatus: () => undefined,
    admission: undefined,
    linearizable: (ready) => queueMicrotask(ready),
    peerHash: unknown,
    renewLeasesHere: unknown,
    leaseTimesHere: unknown,
    ...changes,
  };
  return stub;
}

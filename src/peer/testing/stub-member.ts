/** A stub `LocalMember` that ignores all input, with per-test overrides. */
import type { LocalMember, LocalRaftLog } from "../local-member.ts";

const unknown = () => Promise.reject(new Error("not implemented by the stub member"));

export const stubVersions = { server: "3.7.4", cluster: "3.7.0", storage: "3.7.0" };

export type StubOverrides = Partial<LocalMember & LocalRaftLog>;

/** The stub is its own log, so a test overrides both in one object. */
export function stubMember(changes: StubOverrides): LocalMember & LocalRaftLog {
  const stub: LocalMember & LocalRaftLog = {
    get log() {
      return stub;
    },
    cluster: { members: () => [], downgrade: { enabled: false, targetVersion: "" } },
    status: { versions: stubVersions, freshReport: async () => ({ problem: "" }) },
    reconfiguration: { promoteHere: unknown },
    receive() {},
    receiveSnapshot: async () => {},
    reportUnreachable() {},
    isRemoved: () => false,
    wasRemoved() {},
    maintenance: { runHere: unknown },
    bootstrapStatus: () => undefined,
    admission: undefined,
    linearizable: (ready) => queueMicrotask(ready),
    hashes: { forPeer: unknown },
    leaseCalls: { renewHere: unknown, timesHere: unknown, revokeOverdueHere: unknown },
    ...changes,
  };
  return stub;
}

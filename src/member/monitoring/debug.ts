/** Data sources for the /debug/ endpoints. */

import type { Profiles } from "../../api/http/debug/pprof.ts";
import type { Variables } from "../../api/http/debug/vars.ts";
import { redactArgs } from "../../config/redact.ts";
import { memoryUsage, processStats } from "../../runtime/process/process-stats.ts";
import type { EtcdServer } from "../../server/etcd-server.ts";
import { formatId } from "../../state/membership/member.ts";

const commandLine = (): string[] => [process.argv0, ...redactArgs(process.argv.slice(2))];

export function variablesOf(server: EtcdServer): Variables {
  return {
    cmdline: commandLine,
    file_descriptor_limit: () => processStats().maxFiles,
    // The available subset of Go's `runtime.MemStats` fields.
    memstats: () => {
      const { rss = 0, heapTotal = 0, heapUsed = 0, external = 0 } = memoryUsage() ?? {};
      return { Alloc: heapUsed, Sys: rss, HeapAlloc: heapUsed, HeapSys: heapTotal, OtherSys: external };
    },
    "raft.status": () => {
      const { term, leader, commitIndex } = server.log;
      return {
        id: formatId(server.cluster.localId),
        term,
        commit: commitIndex,
        lead: formatId(leader),
        raftState: server.isLeader ? "StateLeader" : "StateFollower",
        applied: server.machine.appliedIndex,
      };
    },
  };
}

export async function loadProfiles(): Promise<Profiles> {
  const { cpuProfile, heapSnapshot } = await import("../../runtime/process/profiles.ts");
  return { cpu: cpuProfile, heap: heapSnapshot, commandLine };
}

/** Data sources for the /debug/ endpoints. */
import { redactArgs } from "../config/redact.ts";
import type { Profiles } from "../http/debug/pprof.ts";
import type { Variables } from "../http/debug/vars.ts";
import { formatId } from "../membership/member.ts";
import { processStats } from "../runtime/process-stats.ts";
import type { EtcdServer } from "../server/etcd-server.ts";

const commandLine = (): string[] => [process.argv0, ...redactArgs(process.argv.slice(2))];

export function variablesOf(server: EtcdServer): Variables {
  return {
    cmdline: commandLine,
    file_descriptor_limit: () => processStats().maxFiles,
    // The available subset of Go's `runtime.MemStats` fields.
    memstats: () => {
      const { rss, heapTotal, heapUsed, external } = process.memoryUsage();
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
  const { cpuProfile, heapSnapshot } = await import("../runtime/profiles.ts");
  return { cpu: cpuProfile, heap: heapSnapshot, commandLine };
}

/**
 * `--witness`: opens the store and exports the metrics. The clients are loaded only for a member that uses
 * them.
 */
import type { Config } from "../../config/config.ts";
import { parseWitnessUrl } from "../../config/witness-url.ts";
import { names } from "../../datadir/layout.ts";
import { type Disk, replaceFile } from "../../lib/disk.ts";
import type { Metrics } from "../../lib/metrics.ts";
import { encodeState } from "../../lib/state-file.ts";
import { type ClaimFile, parseClaim, type WitnessControl } from "../../replication/raft/witness/store.ts";
import { readState } from "../../runtime/files/read-state.ts";
import { OnDemandStore } from "./on-demand-store.ts";

/** Sends no request. Rejects if a file or the AWS settings are invalid. */
export async function openWitnessStore(config: Config): Promise<OnDemandStore> {
  const url = parseWitnessUrl(config.witness);
  if (url.isS3) {
    const { s3Connector } = await import("./s3-store.ts");
    return new OnDemandStore(config.witness, await s3Connector(url), true);
  }

  const { etcdConnector } = await import("./etcd-store.ts");
  return new OnDemandStore(config.witness, await etcdConnector(config, url), false);
}

/** A corrupt file counts as missing. */
export async function openClaimFile(disk: Disk, storesDir: string): Promise<ClaimFile> {
  const { value } = await readState(disk, `${storesDir}/${names.soloClaim}`, parseClaim);
  return {
    initial: value,
    save: (claim) => replaceFile(disk, storesDir, names.soloClaim, encodeState(claim)),
  };
}

export function registerWitnessMetrics(metrics: Metrics, witness: Pick<WitnessControl, "status">): void {
  const gauge = (name: string, help: string, field: "isSolo" | "isReachable" | "canTakeOver") =>
    metrics.collected("gauge", `etclite_witness_${name}`, help, () => {
      // A member that lacks `--witness` must raise the alerts too, if its cluster has one.
      const { location, witnessId, [field]: value } = witness.status;
      const hasWitness = location !== undefined || witnessId !== undefined;
      return hasWitness ? [[{ store: location ?? "" }, Number(value)]] : [];
    });
  gauge("reachable", "Whether this member's latest request to the witness succeeded.", "isReachable");
  gauge("solo", "Whether this member leads without its peer, so that new writes have one copy.", "isSolo");
  gauge(
    "can_take_over",
    "Whether the witness would elect this member if its peer failed now.",
    "canTakeOver",
  );
}

/** A member creates its reserve file a few seconds after its start. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";

export async function untilReserved({ dataDir }: ClusterMember): Promise<void> {
  const path = join(dataDir, "member", "snap", "etclite", "reserve");
  await eventually("the reserve file exists", () => existsSync(path), despiteErrors);
}

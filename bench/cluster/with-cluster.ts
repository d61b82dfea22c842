import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "../../test/framework/cluster/cluster.ts";
import type { Settings } from "../../test/framework/cluster/member.ts";
import type { Context, Subject } from "../context.ts";

/**
 * Runs `body` against a healthy cluster with empty data directories, then stops the cluster and deletes its
 * data.
 */
export async function withCluster<T>(
  context: Context,
  subject: Subject,
  size: number,
  body: (cluster: Cluster, dataDir: string) => Promise<T>,
  settings: Settings = {},
): Promise<T> {
  const dataDir = join(context.dir, subject.name);
  rmSync(dataDir, { recursive: true, force: true });
  mkdirSync(dataDir, { recursive: true });
  const cluster = await Cluster.start({ binary: subject.binary, dir: dataDir, size, settings });
  try {
    return await body(cluster, dataDir);
  } finally {
    await cluster.close();
    rmSync(dataDir, { recursive: true, force: true });
  }
}

import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ProcessCluster, type Settings } from "../../test/support/cluster/process-cluster.ts";
import type { Context, Subject } from "../context.ts";

/**
 * Runs `body` against a healthy cluster with empty data directories, then stops the cluster and deletes its
 * data.
 */
export async function withCluster<T>(
  context: Context,
  subject: Subject,
  size: number,
  body: (cluster: ProcessCluster, dataDir: string) => Promise<T>,
  settings: Settings = {},
): Promise<T> {
  const dataDir = join(context.dir, subject.name);
  rmSync(dataDir, { recursive: true, force: true });
  mkdirSync(dataDir, { recursive: true });
  const cluster = await ProcessCluster.start({ binary: subject.binary, dir: dataDir, size, settings });
  try {
    return await body(cluster, dataDir);
  } finally {
    await cluster.close();
    rmSync(dataDir, { recursive: true, force: true });
  }
}

/**
 * Restores a shared log's database, or a member's backup, under a running API server, as the guides describe.
 */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { readCatalog } from "../../../src/backup/catalog.ts";
import { openTarget } from "../../../src/backup/open-target.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { restrictedBucket } from "../../e2e/backup/restricted-targets.ts";
import type { PostgresServer } from "../../framework/postgres.ts";
import type { Report } from "../../framework/report.ts";
import { runRestoreStep } from "../../framework/restore-procedure.ts";
import { type ControlPlanes, stopStore } from "./control-planes.ts";
import type { KubeClient } from "./kube-client.ts";
import { type Context, configMap, namespace } from "./objects.ts";

const bindings = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";

export async function restoreChecks(
  world: ControlPlanes,
  server: PostgresServer,
  report: Report,
): Promise<void> {
  const members = await world.startStore(2);
  const api = await world.startApi(members);
  const site = {
    server,
    schema: basename(dirname(members[0]!.dir)),
    binary: world.store,
    dir: world.createDir("dump"),
  };
  let round = 0;
  for (const way of ["pg_restore", "point-in-time recovery"] as const) {
    for (const isDocumented of [true, false]) {
      const how = isDocumented ? "as documented, with the caches gone" : "under running members";
      const restartAsDocumented = async () => {
        await runRestoreStep("utl mark-restored", site);
        for (const { dir } of members) rmSync(join(dir, "data"), { recursive: true });
        await Promise.all(
          members.map((member) => world.restart(member, members, ["--initial-cluster-state=existing"])),
        );
      };
      const backUp = async () => {
        const recover = way === "pg_restore" ? undefined : await server.backUp();
        if (recover === undefined) await runRestoreStep("pg_dump", site);
        return async () => {
          if (isDocumented) await stopStore(members);
          await (recover?.() ?? runRestoreStep("pg_restore", site));
          if (isDocumented) await restartAsDocumented();
        };
      };
      const run = () => restore({ world, members, api, report }, `restore-${++round}`, backUp);
      await report.check(`informers converge after ${way} ${how}`, run, 300_000);
    }
  }
  await api.stop();
  await stopStore(members);
}

/** The member loses its data directory, and the writes that it made while its S3 server rejected uploads. */
export async function automaticRestoreCheck(world: ControlPlanes, report: Report): Promise<void> {
  const bucket = await restrictedBucket(world.createDir("s3"));
  const target = bucket.target("kubernetes");
  const flags = ["--initial-cluster-state=auto", `--backup-to=${target.name}`, "--backup-delay=1s"];
  const members = await world.startStore(1, flags);
  const [member, api] = [members[0]!, await world.startApi(members)];
  const backUp = async () => {
    const { revision } = JSON.parse((await world.ctl(member, "get", "/", "-w", "json")).stdout).header;
    await eventually(
      "the backup is current",
      async () => {
        const { histories } = await readCatalog(await openTarget(target.name));
        return histories.some(({ chains }) => chains.some(({ to }) => to.revision >= revision));
      },
      { intervalMs: 500 },
    );
    await target.restrict("read-only");
    return async () => {
      await member.server.kill();
      for (const name of ["data", "log"]) rmSync(join(member.dir, name), { recursive: true });
      await target.restrict(undefined);
      await world.restart(member, members, flags);
    };
  };
  const run = () => restore({ world, members, api, report }, "automatic", backUp);
  await report.check("informers converge after an automatic restore", run, 300_000);
  await api.stop();
  await stopStore(members);
  await bucket.close();
}

/** `backUp` resolves with the function that restores its backup. */
async function restore(
  context: Context,
  name: string,
  backUp: () => Promise<() => Promise<void>>,
): Promise<void> {
  const { api } = context;
  const { client } = api;
  const path = (await namespace(context, name))("configmaps");
  const [kept, lost] = [`${name}-kept`, `${name}-lost`];
  const create = async (user: string) => {
    await client.create(path, configMap(user));
    const roleRef = { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "cluster-admin" };
    await client.create(bindings, {
      metadata: { name: user },
      roleRef,
      subjects: [{ kind: "User", name: user }],
    });
  };
  /** Waits until the watch cache and the authorizer's informer both know exactly these users. */
  const converged = (...users: string[]) => {
    const agrees = async () => {
      const cached = (await client.list(`${path}?resourceVersion=0`)).items.map(
        ({ metadata }) => metadata.name,
      );
      const allowed = [];
      for (const user of [kept, lost]) if (await isAllowed(client, user)) allowed.push(user);
      return isDeepStrictEqual([cached, allowed], [users, users]);
    };
    return eventually(`the informers have ${users}`, () => agrees().catch(() => false), {
      timeoutMs: 120_000,
      intervalMs: 500,
    });
  };

  await create(kept);
  const recover = await backUp();
  await create(lost);
  for (const collection of [path, bindings]) await client.delete(`${collection}/${kept}`);
  await converged(lost);
  const { resourceVersion } = (await client.list(path)).metadata;

  await recover();
  await converged(kept);
  // An informer in another process lists again after this error.
  const watch = client.watch(path, { resourceVersion });
  await watch.until("410 Gone", ({ type, object }) => type === "ERROR" && object["code"] === 410);
  await create(lost);
  await converged(kept, lost);
  assert.equal(api.process.exit, undefined);
}

async function isAllowed(client: KubeClient, user: string): Promise<boolean> {
  const spec = { user, resourceAttributes: { verb: "get", resource: "secrets" } };
  return (await client.create("/apis/authorization.k8s.io/v1/subjectaccessreviews", { spec }))["status"]
    .allowed;
}

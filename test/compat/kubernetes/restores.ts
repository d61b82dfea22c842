/** Restores the database of a shared log under a running API server, as docs/operations/shared-log.md describes. */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { PostgresServer } from "../../framework/postgres.ts";
import { eventually, type Report } from "../../framework/report.ts";
import { type RestoreSite, runRestoreStep } from "../../framework/restore-procedure.ts";
import type { KubeClient } from "./kube-client.ts";
import { type Context, configMap, namespace } from "./objects.ts";
import { stopStore, type World } from "./world.ts";

const bindings = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";

export async function restoreChecks(world: World, server: PostgresServer, report: Report): Promise<void> {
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
      const run = () =>
        restore({ world, members, api, report }, site, `restore-${++round}`, way, isDocumented);
      await report.check(`informers converge after ${way} ${how}`, run, 300_000);
    }
  }
  await api.stop();
  await stopStore(members);
}

async function restore(
  context: Context,
  site: RestoreSite,
  name: string,
  way: "pg_restore" | "point-in-time recovery",
  isDocumented: boolean,
): Promise<void> {
  const { world, members, api } = context;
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
  const recover = way === "pg_restore" ? undefined : await site.server.backUp();
  if (recover === undefined) await runRestoreStep("pg_dump", site);
  await create(lost);
  for (const collection of [path, bindings]) await client.delete(`${collection}/${kept}`);
  await converged(lost);
  const { resourceVersion } = (await client.list(path)).metadata;

  if (isDocumented) await stopStore(members);
  await (recover?.() ?? runRestoreStep("pg_restore", site));
  if (isDocumented) {
    await runRestoreStep("utl mark-restored", site);
    for (const { dir } of members) rmSync(join(dir, "data"), { recursive: true });
    await Promise.all(
      members.map((member) => world.restart(member, members, ["--initial-cluster-state=existing"])),
    );
  }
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

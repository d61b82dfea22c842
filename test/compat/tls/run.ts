/**
 * `npm run suite -- tls [--server PATH] [--run REGEX]`: tests the compiled binary's TLS with etcdctl and in
 * mixed clusters with etcd. The first run needs Go to build etcd.
 */
import { Report } from "../../framework/report.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { certificateChecks } from "./certificates.ts";
import { clientChecks } from "./clients.ts";
import { memberChecks } from "./members.ts";
import { World } from "./world.ts";

const { options, binary, dir } = setUpSuite(
  "tls",
  { run: { type: "string" } },
  `  --run REGEX     only checks whose name matches`,
);
const filter = options.run === undefined ? undefined : new RegExp(options.run);
const world = await World.create(dir, binary);
const [certificates, clients, members] = ["certificates", "clients", "members"].map(
  (prefix) => new Report({ prefix, filter }),
);
await certificateChecks(world, certificates!);
await clientChecks(world, clients!);
await memberChecks(world, members!);
const total = new Report();
total.addAll([certificates!, clients!, members!]);
total.finish();

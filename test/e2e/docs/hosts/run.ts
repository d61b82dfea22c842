/**
 * `npm run suite -- hosts`: follows the guides for several hosts in separate namespaces, and injects faults
 * there. Needs root.
 */
import assert from "node:assert/strict";
import { kubeBinaries } from "../../../compat/kubernetes/control-planes.ts";
import { createCommandsDir } from "../../../framework/hosts/host.ts";
import { continueInPrivateNetwork } from "../../../framework/hosts/network.ts";
import { Report } from "../../../framework/report.ts";
import { setUpSuite } from "../../../framework/suite.ts";
import { tool } from "../../../framework/tools.ts";
import { faults } from "./faults.ts";
import { GuideHosts, production } from "./guide-hosts.ts";
import { device, guides, witness } from "./guides.ts";
import { wholeLife } from "./life.ts";
import { membership } from "./membership.ts";
import { rotation } from "./rotation.ts";

const { options, binary, dir } = setUpSuite(
  "hosts",
  {
    only: { type: "string", default: "" },
    "kubernetes-dir": { type: "string" },
  },
  `  --only REGEX          the checks, whose names begin with "guide", "membership", "rotation", "fault" or "life"
                        "life" takes one cluster from its first host through a rotation and a theft to a rebuild
  --kubernetes-dir DIR  has kube-apiserver, for "life" (default: build it, which takes 15 minutes)`,
);
const filter = new RegExp(options.only);
const kubernetesDir = options["kubernetes-dir"];
const life = "life: one host, three, a replacement, a rotation, a theft and a rebuild under Kubernetes";

const etcdctl = await tool("etcdctl");
if (filter.test(life)) await kubeBinaries(kubernetesDir);
await continueInPrivateNetwork(import.meta.filename);

const commandsDir = createCommandsDir(dir, { etclite: binary, etcdctl });
const report = new Report({ filter });
for (const [group, checks] of Object.entries({ guide: guides, membership, rotation, fault: faults })) {
  for (const [name, check] of Object.entries(checks)) {
    await using site = new GuideHosts(dir, commandsDir);
    await report.check(`${group}: ${name}`, () => check(site), 300_000);
  }
}
{
  await using site = new GuideHosts(dir, commandsDir);
  await report.check(life, () => wholeLife(site, { dir, binary, kubernetesDir }), 900_000);
}
if (options.only === "") {
  // These hosts have the executable and the user already.
  device.take("npm run compile", "useradd");
  const unused = [production, witness, device].flatMap((page) => page.unusedCommands);
  await report.check("every command of the guides has run", () => assert.deepEqual(unused, []));
}
report.finish();
process.exit();

/**
 * `npm run suite -- limits`: the most expensive requests neither stall a member nor take it beyond its memory
 * limit. The name of each check starts with its part, which the help text describes.
 */
import assert from "node:assert/strict";
import { seedFrom } from "../../../framework/random.ts";
import { Report } from "../../../framework/report.ts";
import { setUpSuite } from "../../../framework/suite.ts";
import { checkEveryProtocol } from "./every-protocol.ts";
import { compareHostDefaults } from "./host-defaults.ts";
import { checkMix } from "./mix/mix.ts";
import { type Protocol, protocols } from "./protocols.ts";
import { checkSmallMember } from "./small-member.ts";
import { checkStateLimit } from "./state-limit.ts";

const { options, binary, dir } = setUpSuite(
  "limits",
  {
    only: { type: "string" },
    protocols: { type: "string", default: "gRPC" },
    limit: { type: "string", default: "128,64" },
    members: { type: "string", default: "1,3" },
    rounds: { type: "string" },
    seed: { type: "string" },
  },
  `  --only REGEX    run only the checks whose names match. A name starts with its part:
                    defaults:   large ranges without a memory limit, compared with etcd
                    protocols:  every method's largest request on every protocol, with 1 GiB
                    small:      the most expensive requests, once and ten at once, with 128 MiB
                    state:      the limit on leases, users, roles and permissions
                    mix:        a random mix of heavy requests
  --protocols NAME,...  for small: any of ${protocols.map(({ name }) => name).join()} (default: gRPC)
  --limit N,...   for state and mix: the memory limits in MiB (default: 128,64)
  --members N,... for mix: the cluster sizes (default: 1,3)
  --rounds N      for mix: the number of random rounds, which may be 0 (default: 9, divided by the cluster size)
  --seed N        for mix: the seed (default: random)`,
);

const smallMemberProtocols = options.protocols.split(",").map(protocolNamed);
const limitsMiB = options.limit.split(",").map(wholeNumber);
const clusterSizes = options.members.split(",").map(wholeNumber);
const chosenRounds = options.rounds === undefined ? undefined : wholeNumber(options.rounds);
const seed = seedFrom(options.seed);

const report = new Report({ filter: options.only === undefined ? undefined : new RegExp(options.only) });
const context = { report, binary, dir };

await report.check(
  "defaults: large ranges take no more memory than in etcd",
  () => compareHostDefaults(binary, dir),
  1_800_000,
);
await checkEveryProtocol(context);
for (const protocol of smallMemberProtocols) await checkSmallMember(context, protocol);
for (const limitMiB of limitsMiB) await checkStateLimit(context, limitMiB);
for (const size of clusterSizes) {
  // Every member applies each write, so a round takes longer in a larger cluster.
  const rounds = chosenRounds ?? Math.ceil(9 / size);
  for (const limitMiB of limitsMiB) await checkMix(context, { seed, rounds, limitMiB, size });
}

report.finish();
process.exit();

function protocolNamed(name: string): Protocol {
  return protocols.find((protocol) => protocol.name === name) ?? assert.fail(`unknown protocol ${name}`);
}

function wholeNumber(text: string): number {
  assert.match(text, /^\d+$/, `expected a whole number, got ${text}`);
  return Number(text);
}

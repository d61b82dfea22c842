/**
 * Disables each safety rule of `--initial-cluster-state auto` in turn, to check that a simulation then fails.
 * See src/server/members/auto/DESIGN.md.
 */

import type { EtcdServer } from "../../src/server/etcd-server.ts";
import { type BootstrapStatus, statusHeader, tokenDigest } from "../../src/server/members/auto/protocol.ts";
import type { Peers } from "../../src/server/peers.ts";
import { foreignCluster, type StartSimulation, simultaneousStarts, unmountedDisks } from "./auto-starts.ts";
import type { InjectedBug } from "./injected-bug.ts";
import type { AutoInputs } from "./world/sim-auto-host.ts";

/** Accesses the server's private dependencies. */
const partsOf = (server: EtcdServer): { readonly peers: Peers } =>
  (server as unknown as { deps: { peers: Peers } }).deps;

export const disabledRules: readonly InjectedBug[] = [
  {
    name: "members are replaced while another one is still a learner",
    size: 5,
    firstSeed: 14,
    faults: ["isolate leader", "partition"],
    autoFaults: ["lost disk"],
    autoFaultEveryMs: 500,
    found: /safety|linearizable|revision|durable|timed out waiting/,
    onServer: ({ cluster }) => {
      const { members } = cluster;
      cluster.members = () => members.call(cluster).map((member) => ({ ...member, isLearner: false }));
    },
  },
  {
    name: "a member continues after its disk was rolled back",
    faults: [],
    autoFaults: ["disk rollback"],
    found: /safety|linearizable|revision|durable/,
    patchAuto: (parts) => ({ ...parts, patchStart: (start) => ({ ...start, validate: async () => {} }) }),
  },
  {
    name: "an active member is replaced",
    firstSeed: 3,
    faults: [],
    autoFaults: ["duplicate name"],
    found: /stable membership/,
    onServer: (server) => {
      partsOf(server).peers.activeSinceMs = () => undefined;
    },
  },
  {
    name: "members are dialed only at their recorded addresses",
    faults: [],
    autoFaults: ["address change"],
    found: /timed out waiting/,
    patchAuto: (parts) => ({ ...parts, flags: { ...parts.flags, urlsByName: new Map() } }),
  },
];

/** A rule whose removal one of the simulations in auto-starts.ts must catch. */
export interface StartRule {
  readonly name: string;
  readonly simulate: StartSimulation;
  readonly found: RegExp;
  readonly patchAuto: (parts: AutoInputs) => AutoInputs;
}

/** Rewrites each status before the member sees it. `expected` is the name that its flags give the address. */
function patchStatus(
  parts: AutoInputs,
  bend: (status: BootstrapStatus, expected: string) => BootstrapStatus,
): AutoInputs {
  const { client, flags } = parts;
  const status: typeof client.status = async (urls, ...rest) => {
    const [expected = ""] = [...flags.urlsByName].find(([, known]) => known.join() === urls.join()) ?? [];
    return bend(await client.status(urls, ...rest), expected);
  };
  return { ...parts, client: { ...client, status } };
}

export const disabledStartRules: readonly StartRule[] = [
  {
    name: "a cluster is bootstrapped although not every member has reported an empty data directory",
    simulate: unmountedDisks,
    found: /a second cluster/,
    patchAuto: (parts) => ({
      ...parts,
      callers: () => [],
      client: {
        ...parts.client,
        status: async (urls, caller) => {
          try {
            return await parts.client.status(urls, caller, 100);
          } catch {
            const [name] = [...parts.flags.urlsByName].find(([, known]) => known.join() === urls.join())!;
            const header = statusHeader({ ...parts.flags, name });
            return {
              kind: "unjoined",
              ...header,
              nonce: name,
              hasData: false,
              decision: undefined,
              claim: undefined,
            };
          }
        },
      },
    }),
  },
  {
    name: "the cluster token is not compared",
    simulate: foreignCluster,
    found: /different token was added/,
    patchAuto: (parts) => {
      const digest = tokenDigest("status", parts.flags.token);
      const { client } = patchStatus(parts, (status) => ({ ...status, tokenDigest: digest }));
      const join: typeof client.join = (urls, request, timeoutMs) =>
        client.join(urls, { ...request, tokenDigest: tokenDigest("join", "sim") }, timeoutMs);
      return { ...parts, client: { ...client, join } };
    },
  },
  {
    name: "the responder's name is not compared",
    simulate: foreignCluster,
    found: /different name was added/,
    patchAuto: (parts) => patchStatus(parts, (status, name) => ({ ...status, name })),
  },
  {
    name: "the names of the cluster's members are not compared",
    simulate: foreignCluster,
    found: /different members was added/,
    patchAuto: (parts) =>
      patchStatus(parts, (status) =>
        status.kind === "joined"
          ? { ...status, members: status.members.filter(({ name }) => parts.flags.urlsByName.has(name)) }
          : status,
      ),
  },
  {
    name: "a single member starts although a peer does not respond",
    simulate: simultaneousStarts,
    found: /split brain/,
    patchAuto: (parts) => ({
      ...parts,
      patchStart: (start) => ({
        ...start,
        validate: (local, client) => start.validate({ ...local, hasRemovedMembers: true }, client),
      }),
    }),
  },
  {
    name: "members that start together ignore each other's claims",
    simulate: simultaneousStarts,
    found: /split brain/,
    patchAuto: (parts) =>
      patchStatus(parts, (status) => (status.kind === "unjoined" ? { ...status, claim: undefined } : status)),
  },
];

/**
 * Disables each safety rule of `--initial-cluster-state auto` in turn, to check that a simulation then fails.
 * See src/replication/raft/auto/DESIGN.md.
 */

import { type BootstrapStatus, statusHeader, tokenDigest } from "../../src/replication/raft/auto/protocol.ts";
import {
  foreignCluster,
  lostSite,
  type StartSimulation,
  simultaneousStarts,
  unmountedDisks,
} from "./auto-starts.ts";
import type { InjectedBug } from "./injected-bug.ts";
import type { AutoInputs } from "./world/sim-auto-host.ts";

export const disabledRules: readonly InjectedBug[] = [
  {
    name: "members are replaced while another one is still a learner",
    size: 5,
    firstSeed: 15,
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
    patchAuto: (inputs) => ({ ...inputs, patchStart: (start) => ({ ...start, validate: async () => {} }) }),
  },
  {
    name: "an active member is replaced",
    firstSeed: 3,
    faults: [],
    autoFaults: ["duplicate name"],
    found: /stable membership/,
    onServer: (_server, member) => {
      member.peers!.activeSinceMs = () => undefined;
    },
  },
  {
    name: "members are dialed only at their recorded addresses",
    faults: [],
    autoFaults: ["address change"],
    found: /timed out waiting/,
    patchAuto: (inputs) => ({ ...inputs, flags: { ...inputs.flags, urlsByName: new Map() } }),
  },
];

/** A rule whose removal one of the simulations in auto-starts.ts must catch. */
export interface StartRule {
  readonly name: string;
  readonly simulate: StartSimulation;
  readonly found: RegExp;
  readonly patchAuto: (inputs: AutoInputs) => AutoInputs;
}

/**
 * Rewrites each bootstrap status before the member sees it. `expected` is the name that the member's
 * `--initial-cluster` assigns to the polled address.
 */
function patchStatus(
  inputs: AutoInputs,
  rewrite: (status: BootstrapStatus, expected: string) => BootstrapStatus,
): AutoInputs {
  const { client, flags } = inputs;
  const status: typeof client.status = async (urls, ...rest) => {
    const [expected = ""] = [...flags.urlsByName].find(([, known]) => known.join() === urls.join()) ?? [];
    return rewrite(await client.status(urls, ...rest), expected);
  };
  return { ...inputs, client: { ...client, status } };
}

const takeSilenceForEmpty: StartRule["patchAuto"] = (inputs) => ({
  ...inputs,
  callers: () => [],
  client: {
    ...inputs.client,
    status: async (urls, caller) => {
      try {
        return await inputs.client.status(urls, caller, 100);
      } catch {
        const [name] = [...inputs.flags.urlsByName].find(([, known]) => known.join() === urls.join())!;
        const header = statusHeader({ ...inputs.flags, name });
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
});

export const disabledStartRules: readonly StartRule[] = [
  {
    name: "a cluster is bootstrapped although not every member has reported an empty data directory",
    simulate: unmountedDisks,
    found: /a second cluster/,
    patchAuto: takeSilenceForEmpty,
  },
  {
    name: "a backup is restored although a member does not respond",
    simulate: lostSite,
    found: /replaced a member's data/,
    patchAuto: takeSilenceForEmpty,
  },
  {
    name: "an unreachable backup target counts as empty",
    simulate: lostSite,
    found: /empty store is served/,
    patchAuto: ({ restorer, ...inputs }) => {
      const isTargetEmpty = () =>
        restorer!.isTargetEmpty().then((isEmpty) => isEmpty || !restorer!.isReachable());
      return { ...inputs, restorer: { ...restorer!, isTargetEmpty } };
    },
  },
  {
    name: "the cluster token is not compared",
    simulate: foreignCluster,
    found: /different token was added/,
    patchAuto: (inputs) => {
      const digest = tokenDigest("status", inputs.flags.token);
      const { client } = patchStatus(inputs, (status) => ({ ...status, tokenDigest: digest }));
      const join: typeof client.join = (urls, request, timeoutMs) =>
        client.join(urls, { ...request, tokenDigest: tokenDigest("join", "sim") }, timeoutMs);
      return { ...inputs, client: { ...client, join } };
    },
  },
  {
    name: "the responder's name is not compared",
    simulate: foreignCluster,
    found: /different name was added/,
    patchAuto: (inputs) => patchStatus(inputs, (status, name) => ({ ...status, name })),
  },
  {
    name: "the names of the cluster's members are not compared",
    simulate: foreignCluster,
    found: /different members was added/,
    patchAuto: (inputs) =>
      patchStatus(inputs, (status) =>
        status.kind === "joined"
          ? { ...status, members: status.members.filter(({ name }) => inputs.flags.urlsByName.has(name)) }
          : status,
      ),
  },
  {
    name: "a single member starts although a peer does not respond",
    simulate: simultaneousStarts,
    found: /split brain/,
    patchAuto: (inputs) => ({
      ...inputs,
      patchStart: (start) => ({
        ...start,
        validate: (local, client) => start.validate({ ...local, hasRemovedMembers: true }, client, false),
      }),
    }),
  },
  {
    name: "members that start together ignore each other's claims",
    simulate: simultaneousStarts,
    found: /split brain/,
    patchAuto: (inputs) =>
      patchStatus(inputs, (status) =>
        status.kind === "unjoined" ? { ...status, claim: undefined } : status,
      ),
  },
];

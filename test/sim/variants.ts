/** The variants of the random search, and the states that each must reach. */
import { startSimulations } from "./auto-starts.ts";
import { type HealingOptions, HealingSimulation } from "./healing.ts";
import { OperatorSimulation } from "./operator/operator-simulation.ts";
import { SharedSimulation } from "./shared/shared-simulation.ts";
import { Simulation, type SimulationOptions, type SimulationReport } from "./simulation.ts";
import * as states from "./states.ts";

interface SeedOptions {
  readonly seed: number;
  readonly log?: (line: string) => void;
}

export interface Outcome {
  /** The messages that members have logged, and the faults as `fault: KIND`. */
  readonly states: readonly string[];
  /** The names of those that the checks have granted. Only the variants of `--healing` have any. */
  readonly exceptions?: readonly string[];
  /** Only the variants with concurrent clients have statistics. */
  readonly report?: SimulationReport;
  /** Further statistics of the variant. */
  readonly counts?: Readonly<Record<string, number>>;
}

export interface Variant {
  readonly required: states.RequiredStates;
  /** Rejects with the first violation, and the command that replays it. */
  simulate(options: SeedOptions): Promise<Outcome>;
}

/** The keys are the flags of `npm run suite -- sim`, in alphabetical order. */
export const variants: ReadonlyMap<string, Variant> = new Map([
  ["", cluster(states.plain, {})],
  ["--auto", { required: states.auto, simulate: simulateAuto }],
  ["--lost-tails", cluster(states.lostTails, { losesTails: true })],
  ["--auto --lost-tails", cluster(states.lostTails, { isAuto: true, losesTails: true })],
  ["--witness", cluster(states.witness, { hasWitness: true, faultyMs: 40_000 })],
  ["--auto --witness", cluster(states.autoWitness, { isAuto: true, hasWitness: true, faultyMs: 40_000 })],
  ["--healing", healing(states.healing, {})],
  ["--healing --one-fault", healing(states.oneFault, { hasOneFault: true })],
  ["--shared-log", { required: states.sharedLog, simulate: simulateSharedLog }],
  ["--operator", { required: states.operator, simulate: simulateOperator }],
]);

function cluster(required: states.RequiredStates, fixed: Omit<SimulationOptions, "seed">): Variant {
  return {
    required,
    simulate: async (options) => outcomeOf(await new Simulation({ ...fixed, ...options }).run()),
  };
}

function outcomeOf(report: SimulationReport): Outcome {
  const faults = [...report.faults].filter(([, count]) => count > 0).map(([kind]) => `fault: ${kind}`);
  return { report, states: [...report.messages.keys(), ...faults] };
}

async function simulateAuto(options: SeedOptions): Promise<Outcome> {
  const report = await new Simulation({ ...options, isAuto: true }).run();
  for (const simulate of startSimulations) await simulate(options);
  return outcomeOf(report);
}

async function simulateSharedLog(options: SeedOptions): Promise<Outcome> {
  const report = await new SharedSimulation(options).run();
  return { ...outcomeOf(report), counts: { ...report.recovery } };
}

function healing(required: states.RequiredStates, fixed: Omit<HealingOptions, "seed">): Variant {
  return { required, simulate: (options) => simulateHealing({ ...fixed, ...options }) };
}

async function simulateHealing(options: HealingOptions): Promise<Outcome> {
  const simulation = new HealingSimulation(options);
  await simulation.run();

  const { cluster, faults, check } = simulation;
  const injected = [...faults.injected].map((kind) => `fault: ${kind}`);
  const reasons = [...simulation.operatorReasons].map((reason) => `operator: ${reason}`);
  return {
    states: [...cluster.messages.keys(), ...injected, ...reasons],
    exceptions: [...check.exceptions.used],
  };
}

async function simulateOperator(options: SeedOptions): Promise<Outcome> {
  const simulation = new OperatorSimulation(options);
  await simulation.run();
  return { states: [...simulation.cluster.messages.keys()] };
}

/** Validates traces against etcd's TLA+ specification of Raft. */
import { copyFileSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { goModule } from "../../framework/tools.ts";
import { emptyServer, type TraceEvent } from "../../sim/trace/trace-event.ts";
import { downloadTlc, runTlc } from "./tlc.ts";

export type Verdict =
  | { readonly isAllowed: true }
  /** `line` is the first trace line (1-based) that no behaviour matches. */
  | { readonly isAllowed: false; readonly line: number; readonly reason: string };

/** This invariant does not hold for Raft: https://github.com/etcd-io/raft/issues/515 */
const wrongInvariant = "MoreUpToDateCorrectInv";

export class TraceChecker {
  readonly #dir: string;
  readonly #jar: string;

  private constructor(dir: string, jar: string) {
    this.#dir = dir;
    this.#jar = jar;
  }

  /** Downloads the specification and TLC, and writes the TLA+ modules to `dir`. */
  static async prepare(dir: string): Promise<TraceChecker> {
    const jar = await downloadTlc();
    const specification = join(await goModule("etcd", "go.etcd.io/raft/v3"), "tla");
    mkdirSync(dir, { recursive: true });
    const put = (name: string, text: string) => writeFileSync(join(dir, name), text);
    const read = (name: string) => readFileSync(join(specification, name), "utf8");
    put("etcdraft.tla", read("etcdraft.tla"));
    put("Traceetcdraft.tla", forManyTraces(read("Traceetcdraft.tla")));
    const { settings, invariants } = splitSettings(read("Traceetcdraft.cfg"));
    put("Checker.tla", checkerModule(invariants));
    put("Checker.cfg", `${settings}INVARIANTS Reached ${invariants.map(keptName).join(" ")}\n`);
    const own = join(import.meta.dirname, "spec");
    for (const name of readdirSync(own)) copyFileSync(join(own, name), join(dir, name));
    return new TraceChecker(dir, jar);
  }

  /** Returns one verdict per trace. A batch is much faster than checking the traces one by one. */
  async check(traces: readonly (readonly TraceEvent[])[]): Promise<Verdict[]> {
    const output = await this.#runTlc(traces);
    const matched = traces.map(() => -1);
    for (const [, trace, lines] of output.matchAll(/^<<"lines matched", (\d+), (\d+)>>$/gm)) {
      const at = Number(trace) - 1;
      matched[at] = Math.max(matched[at]!, Number(lines));
    }
    const violation = /^Error: Invariant (.+?) is violated/m.exec(output);
    if (!violation && (/^Error: /m.test(output) || matched.includes(-1)))
      throw new Error(`TLC could not check a trace:\n${output.slice(0, 4_000)}`);
    const verdicts: Verdict[] = [];
    for (const [i, trace] of traces.entries()) {
      if (matched[i]! >= trace.length) verdicts.push({ isAllowed: true });
      // An invariant violation aborts the whole batch, so check this trace on its own.
      else if (violation && traces.length > 1) verdicts.push(...(await this.check([trace])));
      else {
        const reason = violation
          ? `${violation[1]!.replace(keptName(""), "")} is violated`
          : "no step of the specification matches";
        verdicts.push({ isAllowed: false, line: Math.min(trace.length, matched[i]! + 1), reason });
      }
    }
    return verdicts;
  }

  async #runTlc(traces: readonly (readonly TraceEvent[])[]): Promise<string> {
    writeFileSync(join(this.#dir, "Json.tla"), traceModule(traces));
    return runTlc(this.#jar, this.#dir, "Checker", ["-XX:TieredStopAtLevel=1"]);
  }
}

/**
 * Patches etcd's module, which reads a single trace, so that each behaviour starts by choosing one of
 * several. Also computes once what the module would recompute in every state.
 */
function forManyTraces(module: string): string {
  // In this TLC build, TLCGet does not support the names for its configuration and its queue.
  module = patch(module, /^ASSUME TLCGet\(.*$/gm, 2, "");
  module = patch(module, /^TraceMatched ==\n(?: {4}\\\*.*\n)* {4}\[\].*$/gm, 1, "");
  module = patch(module, /^ASSUME TraceInitServer .*$/gm, 1, "");
  module = patch(module, /^TraceLog ==\n.*$/gm, 1, "VARIABLES which, starts\nTraceLog == Traces[which]");
  return patch(module, /(?<=\/\\ l \\(?:in|notin) )BootstrapLogIndices$/gm, 2, "starts");
}

function splitSettings(text: string): { settings: string; invariants: string[] } {
  // Drop the check that every step is a step of the specification. It holds by construction and would double
  // the run time.
  text = patch(text, /^PROPERTIES\s+(?:TraceMatched|etcdSpec)$/gm, 2, "");
  text = patch(text, /^ +TraceSpec$/gm, 1, "    CheckerSpec");
  text = patch(text, /^ +TraceView$/gm, 1, "    CheckerView");
  text = patch(text, /(?<=^ +(?:Init)?Server +<- )\w+$/gm, 2, "Servers");
  const [settings, list] = text.split(/^INVARIANTS$/m) as [string, string];
  const invariants = list.trim().split(/\s+/);
  return { settings, invariants: invariants.filter((name) => name !== wrongInvariant) };
}

/** Replaces `pattern` in `text`. Throws unless it matches exactly `times` times. */
function patch(text: string, pattern: RegExp, times: number, to: string): string {
  const found = text.match(pattern)?.length ?? 0;
  if (found !== times)
    throw new Error(`the specification has changed: expected ${times} matches of ${pattern}, found ${found}`);
  return text.replace(pattern, to);
}

const keptName = (invariant: string) => `Kept_${invariant}`;

/**
 * Generates the module that searches for behaviours matching the traces and prints how many lines matched.
 * The invariants should follow from the steps and would dominate the run time, so they are evaluated only
 * after relevant events: a new leader, a leader's commit, a configuration change, or a member's initial
 * state.
 */
function checkerModule(invariants: readonly string[]): string {
  return `---- MODULE Checker ----
EXTENDS Traceetcdraft
CheckerSpec ==
  /\\ which \\in DOMAIN Traces /\\ TraceInit /\\ starts = BootstrapLogIndices
  /\\ [][TraceNext /\\ UNCHANGED <<which, starts>>]_<<which, starts, l, pl, vars>>
CheckerView == <<which, l, vars>>
Reached == PrintT(<<"lines matched", which, l - 1>>)
IsNew == pl > 0 => TraceLog[pl].event.name \\in {"BecomeLeader", "Commit", "ApplyConfChange", "InitState"}
${invariants.map((name) => `${keptName(name)} == IsNew => ${name}`).join("\n")}
====
`;
}

/** Encodes the traces as the TLA+ module from which the specification reads them. */
function traceModule(traces: readonly (readonly TraceEvent[])[]): string {
  const servers = [...new Set(traces.flatMap((events) => events.map(({ nid }) => nid)))];
  const encoded = traces.map((events) => {
    // Every trace needs an initial state for every server, including servers that occur only in other traces.
    const missing = servers.filter((server) => !events.some(({ nid }) => nid === server));
    const lines = [...events, ...missing.map(emptyServer)].map(
      (event) => `  ${tla({ tag: "trace", event })}`,
    );
    return `<<\n${lines.join(",\n")}\n>>`;
  });
  return `---- MODULE Json ----
ndJsonDeserialize(file) == <<>>
Servers == {${servers.map(tla).join(", ")}}
Traces == <<${encoded.join(", ")}>>
====
`;
}

/** Encodes a JSON value as a TLA+ expression. */
function tla(value: unknown): string {
  if (typeof value === "boolean") return value ? "TRUE" : "FALSE";
  if (Array.isArray(value)) return `<<${value.map(tla).join(", ")}>>`;
  if (typeof value !== "object" || value === null) return JSON.stringify(value);
  return `[${Object.entries(value)
    .map(([key, inner]) => `${key} |-> ${tla(inner)}`)
    .join(", ")}]`;
}

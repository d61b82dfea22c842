/** Runs h2spec against the client port and reports each case. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { exec } from "../../framework/exec.ts";
import type { Report } from "../../framework/report.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { printTable } from "../../framework/table.ts";
import { tool } from "../../framework/tools.ts";

interface H2specCase {
  /** h2spec's short section name, such as "http2/6.9.1". */
  readonly section: string;
  readonly title: string;
  readonly verdict: "pass" | "fail" | "skip";
  readonly detail: string;
}

interface Options {
  readonly binary: string;
  readonly dir: string;
  readonly report: Report;
  /** Cases that may fail: lines of `section: title`. */
  readonly allowed: ReadonlySet<string>;
  readonly strict: boolean;
  /** Selects the cases to report, by `section: title`. */
  readonly only: RegExp;
}

export async function runH2spec(options: Options): Promise<void> {
  const server = await ServerProcess.ready({
    binary: options.binary,
    dir: join(options.dir, "h2spec"),
  });
  const file = join(options.dir, "h2spec.xml");
  const args = ["-h", "127.0.0.1", "-p", String(server.clientPort), "-j", file];
  const run = await exec(await tool("h2spec"), options.strict ? [...args, "--strict"] : args, {
    timeoutMs: 600_000,
  });
  if (run.timedOut) throw new Error("h2spec did not finish within 10 minutes");
  const cases = parseJunit(readFileSync(file, "utf8")).filter((c) => options.only.test(nameOf(c)));

  const sections = Map.groupBy(cases, (c) => c.section);
  printTable(
    ["section", "cases", "passed", "skipped", "failed"],
    [...sections].map(([section, all]) => {
      const count = (verdict: string) => all.filter((c) => c.verdict === verdict).length;
      return [section, all.length, count("pass"), count("skip"), count("fail")];
    }),
  );
  for (const c of cases) reportCase(c, options);
  await options.report.check("the server still responds after h2spec", async () => {
    await server.ready(5_000 + performance.now() - server.startedAt);
    await server.stop();
  });
}

const nameOf = (c: H2specCase): string => `${c.section}: ${c.title}`;

function reportCase(c: H2specCase, { report, allowed }: Options): void {
  const name = nameOf(c);
  if (c.verdict === "pass") report.pass(name);
  else if (c.verdict === "skip") report.skipped(name, c.detail || "h2spec skipped it");
  else if (allowed.has(name)) report.skipped(name, "allowed failure");
  else report.fail(name, c.detail);
}

/**
 * Parses the JUnit XML from `h2spec -j`. A testcase may contain `skipped`, or an `error` with the expected
 * and actual frames.
 */
function parseJunit(xml: string): H2specCase[] {
  const pattern = /<testcase package="([^"]*)" classname="([^"]*)"[^>]*?(?:\/>|>([\s\S]*?)<\/testcase>)/g;
  return [...xml.matchAll(pattern)].map(([, section = "", title = "", body = ""]) => {
    const verdict = /<(error|failure)/.test(body) ? "fail" : /<skipped/.test(body) ? "skip" : "pass";
    const detail = unescapeXml(body.replace(/<[^>]*>/g, "").trim());
    return { section: unescapeXml(section), title: unescapeXml(title), verdict, detail };
  });
}

function unescapeXml(text: string): string {
  const named: Record<string, string> = { lt: "<", gt: ">", quot: '"', apos: "'", amp: "&" };
  return text.replace(/&(?:#(\d+)|#x([0-9a-fA-F]+)|(\w+));/g, (all, decimal, hex, name) => {
    if (decimal) return String.fromCodePoint(Number(decimal));
    return hex ? String.fromCodePoint(Number.parseInt(hex, 16)) : (named[name] ?? all);
  });
}

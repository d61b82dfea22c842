/**
 * `npm run suite -- x509`: compares etclite's certificate chain and host name validation with Go's
 * crypto/x509 on generated chains.
 */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { parseArgs } from "node:util";
import { isValidForHost } from "../../../src/transport/tls/certificate-names.ts";
import {
  type ChainOptions,
  chainVerificationError,
  parseCertificate,
} from "../../../src/transport/tls/verify-chain.ts";
import { mustExec } from "../../framework/exec.ts";
import { seedFrom } from "../../framework/random.ts";
import { Report } from "../../framework/report.ts";
import { buildGoBinary } from "../../framework/tools.ts";

const { values: options } = parseArgs({
  options: {
    chains: { type: "string", default: "5000" },
    seed: { type: "string" },
    help: { type: "boolean", short: "h", default: false },
  },
});
if (options.help) {
  console.log("usage: npm run suite -- x509 [--chains N] [--seed N]");
  console.log("  --chains N      number of generated chains (default 5000)");
  process.exit(0);
}

/**
 * One line of test/tools/x509-chains. Certificates are DER in base64; an empty error means that Go accepts.
 */
interface Chain {
  readonly roots: readonly string[];
  readonly presented: readonly string[];
  readonly usage: ChainOptions["usage"];
  readonly host: string;
  readonly nowMs: number;
  readonly traits: readonly string[];
  readonly chainError: string;
  readonly hostError: string;
}

const parse = (der: string) => new X509Certificate(Buffer.from(der, "base64"));
const seed = seedFrom(options.seed);
const generator = await buildGoBinary("test/tools/x509-chains");
const { stdout } = await mustExec(generator, [String(seed), options.chains], { timeoutMs: 600_000 });
const chains = stdout
  .trimEnd()
  .split("\n")
  .map((line) => JSON.parse(line) as Chain);

const wronglyAccepted: string[] = [];
const wronglyRejected: string[] = [];
const wrongHosts: string[] = [];
let constrained = 0;
for (const [
  at,
  { roots, presented, usage, host, nowMs, traits, chainError, hostError },
] of chains.entries()) {
  const certificates = presented.map(parse);
  const trustAnchors = roots.map(parse).map(parseCertificate);
  const verify = (areConstraintsVerified: boolean) =>
    chainVerificationError(certificates, { trustAnchors, usage, nowMs, areConstraintsVerified });
  const error = verify(false);
  const label = `chain ${at} (${traits.join("; ")})`;
  if (error === undefined && chainError !== "") wronglyAccepted.push(`${label}: Go reports ${chainError}`);
  if (error !== undefined && chainError === "") {
    // etclite may be stricter than Go only because it leaves name constraints to the runtime's TLS library.
    const otherError = verify(true);
    if (otherError === undefined) constrained++;
    else wronglyRejected.push(`${label}: ${otherError}`);
  }
  if (isValidForHost(certificates[0]!, host) !== (hostError === ""))
    wrongHosts.push(
      `chain ${at}: ${host} against ${certificates[0]!.subjectAltName}: Go reports ${hostError || "a match"}`,
    );
}

const valid = chains.filter(({ chainError }) => chainError === "").length;
console.log(
  `seed ${seed}: ${chains.length} chains, ${valid} valid for Go, ${constrained} of those left to the runtime`,
);
const none = (problems: readonly string[]) => () =>
  assert.ok(problems.length === 0, `${problems.length} differences:\n${problems.slice(0, 10).join("\n")}`);
const report = new Report({ prefix: "x509" });
await report.check("valid and invalid chains are generated", () =>
  assert.ok(valid > chains.length / 5 && valid < chains.length * 0.8),
);
await report.check("every chain that Go rejects is rejected", none(wronglyAccepted));
await report.check("every chain that Go accepts is accepted", none(wronglyRejected));
await report.check("host names match as in Go", none(wrongHosts));
report.finish();

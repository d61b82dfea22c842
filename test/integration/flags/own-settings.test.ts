// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these strings are settings.
/**
 * The rule for every setting of etclite's own: it takes effect, or the start fails, or the member lists a
 * problem. The table has each setting from each source, valid and mistaken, with and without data.
 */
import assert from "node:assert/strict";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { stringify } from "yaml";
import { generateKeyFile } from "../../../src/backup/keys.ts";
import { type Config, entries, type FieldName, fieldOfFlag, options } from "../../../src/config/config.ts";
import { variableOf } from "../../../src/config/option.ts";
import { parseValue } from "../../../src/config/parse-value.ts";
import { type LoadInput, load, loadValid } from "../../../src/config/testing/load.ts";
import { Etcd } from "../../../src/embed/index.ts";
import { storeSettingsOf } from "../../../src/embed/store-settings.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { superviseMember } from "../../../src/member/supervise-member.ts";
import { TestCa } from "../../../src/transport/testing/test-ca.ts";
import { generateSecret } from "../../../src/transport/tls/cluster-secret.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { type Mistake, type Rows, rowsByFlag } from "./own-settings-rows.ts";

type Texts = Readonly<Record<string, string>>;

interface Outcome {
  readonly is: "effect" | "failure" | "problem" | "silence";
  readonly text?: string;
}

const root = scratchDir("own-settings");
const dir = join(root, "run");
const files = new Map<string, string>();
let other: Etcd;

const fill = (text: string) =>
  text.replace(/(?<=^"?|=)@/, dir).replace("OTHER", new URL(other.endpoint!).host);
const filled = (texts: Texts = {}) => Object.fromEntries(Object.entries(texts).map(([k, v]) => [k, fill(v)]));

const base = {
  "data-dir": join(dir, "data"),
  "listen-client-urls": "http://127.0.0.1:0",
  "advertise-client-urls": "http://127.0.0.1:0",
  "bcrypt-cost": "4",
};

const flagsOf = (texts: Texts) => Object.entries(texts).map(([flag, text]) => `--${flag}=${text}`);

/** Numbers and booleans have no quotes, as in a hand-written file. */
function fileOf(texts: Texts): LoadInput {
  const tree = {};
  for (const [flag, text] of Object.entries(texts)) {
    const path = options[fieldOfFlag(flag)!].yaml!.split(".");
    const section = path.slice(0, -1).reduce((parent, name) => (parent[name] ??= {}), tree);
    section[path.at(-1)!] = text;
  }
  return { args: ["--config-file=c.yml"], files: { "c.yml": stringify(tree, { schema: "failsafe" }) } };
}

const withFlag = (input: LoadInput, flag: string, text: string) => ({
  ...input,
  args: [...input.args!, `--${flag}=${text}`],
});
const withVariable = (input: LoadInput, flag: string, text: string) => ({
  ...input,
  env: { [variableOf(flag)]: text },
});

/** Each takes the other settings, and the flag and text of the one under test. */
const sources: Record<string, (rest: Texts, flag: string, text: string) => LoadInput> = {
  "a flag": (rest, ...own) => withFlag({ args: flagsOf(rest) }, ...own),
  "a variable": (rest, ...own) => withVariable({ args: flagsOf(rest) }, ...own),
  "a file": (rest, flag, text) => fileOf({ ...rest, [flag]: text }),
  "a variable that a file refers to": (rest, flag, text) =>
    withVariable(fileOf({ ...rest, [flag]: `\${${variableOf(flag)}}` }), flag, text),
  "a file and a flag": (rest, flag, text) => withFlag(fileOf({ ...rest, [flag]: text }), flag, text),
  "a file and a variable": (rest, flag, text) => withVariable(fileOf({ ...rest, [flag]: text }), flag, text),
  "a flag beside a file": (rest, ...own) => withFlag(fileOf(rest), ...own),
  "a variable beside a file": (rest, ...own) => withVariable(fileOf(rest), ...own),
};

/** The rows that follow another rule, because etcd or Bitnami's image has that name. */
function isForeign(flag: string, source: string, { needs }: Mistake): boolean {
  const isInFile = !source.includes("beside") && source.includes("file");
  if (flag === "client-cert-allowed-cn") return isInFile && needs !== undefined && !needs["cert-file"];

  const isBitnamis =
    source === "a variable beside a file" || (source === "a variable" && needs !== undefined);
  return flag === "root-password-file" && isBitnamis;
}

/** Resolves with the problems of a member that has started, or rejects as its start does. */
async function run(config: Config): Promise<string[]> {
  const stopping = new AbortController();
  let problems: string[] = [];
  await superviseMember({
    config,
    logger: silentLogger,
    peers: false,
    signal: stopping.signal,
    mayWait: () => false,
    onServing(member, isReady) {
      if (!isReady) return;
      void member.prepareBackupToStop().then(() => {
        problems = member.problems.listUnusual().map(({ kind, text }) => `${kind}: ${text}`);
        stopping.abort();
      });
    },
  });
  return problems.filter((text) => /^(configuration|backup|audit-log):/.test(text));
}

async function prepare(hasData: boolean): Promise<void> {
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(join(dir, "backup"), { recursive: true });
  for (const [name, text] of files) writeFileSync(join(dir, name), text, { mode: 0o600 });
  if (hasData) await run((await loadValid({ args: flagsOf(base) })).config);
}

const failureOf = (error: Error): Outcome => ({ is: "failure", text: error.message });

/** Most sources lead to the same configuration, which then starts only once. */
const started = new Map<string, Outcome>();

async function start(config: Config, hasData: boolean): Promise<Outcome> {
  const verdicts = config.ignoredSettings.map(({ text: _text, ...verdict }) => verdict);
  const key = JSON.stringify([entries.map(([field]) => config[field]), verdicts, hasData]);
  if (!started.has(key)) {
    await prepare(hasData);
    const listed = (problems: string[]): Outcome =>
      problems.length > 0 ? { is: "problem", text: problems.join("\n") } : { is: "silence" };
    started.set(key, await run(config).then(listed, failureOf));
  }
  return started.get(key)!;
}

async function outcomeOf(input: LoadInput, hasData: boolean, isInEffect: (config: Config) => boolean) {
  const loaded = await load(input);
  if (loaded.kind !== "config") return { is: "failure", text: JSON.stringify(loaded) } satisfies Outcome;

  const { config } = loaded;
  const lacksDatabase = config.sharedLog !== "" && (hasData || config.ignoredSettings.length === 0);
  const [ignored] = config.ignoredSettings.filter(({ isMistake }) => isMistake);
  const withoutStart: Outcome = ignored ? { is: "problem", text: ignored.text } : { is: "silence" };

  const outcome = lacksDatabase ? withoutStart : await start(config, hasData);
  return outcome.is === "silence" && isInEffect(config) ? ({ is: "effect" } satisfies Outcome) : outcome;
}

function optionsOf(texts: Texts) {
  const pairs = Object.entries(texts).map(([flag, text]) => {
    const field = fieldOfFlag(flag)!;
    try {
      const { kind } = options[field];
      return [field, ["bool", "integer", "duration"].includes(kind.type) ? parseValue(kind, text) : text];
    } catch {
      return [field, text];
    }
  });
  return Object.fromEntries(pairs);
}

/** The outcome for an application without `onLog`: a problem counts only if it is printed. */
async function embeddedOutcomeOf(texts: Texts, hasData: boolean): Promise<Outcome> {
  await prepare(hasData);
  const printed: string[] = [];
  const original = console.error;
  console.error = (line) => printed.push(line);
  try {
    await (await Etcd.start(optionsOf(texts))).close();
    return printed.length > 0 ? { is: "problem", text: printed.join("\n") } : { is: "silence" };
  } catch (error) {
    return failureOf(error as Error);
  } finally {
    console.error = original;
  }
}

function checkMistake(outcome: Outcome, rows: Rows, mistake: Mistake, hasData: boolean): string | undefined {
  const mustFail = rows.protects && !hasData && !mistake.mayStart;
  if (outcome.is === "failure" || (outcome.is === "problem" && !mustFail)) return undefined;
  return `${JSON.stringify(mistake)} gives ${outcome.is} ${outcome.text ?? ""}`;
}

/** A file may be invalid without the setting, because another one needs it. */
function checkValid(outcome: Outcome, flag: string, source: string, hasData: boolean): string | undefined {
  const namesSetting = [flag, variableOf(flag)].some((name) => outcome.text?.includes(name));
  const isRefused = outcome.is === "failure" && namesSetting;
  const isListed = outcome.is === "problem" && namesSetting;
  const lacksPartner = isRefused && /needs --witness-/.test(outcome.text!);

  const displacedResult = rowsByFlag[flag]!.protects && !hasData ? isRefused : isListed || lacksPartner;
  const isRight = source.includes("beside") ? displacedResult : outcome.is === "effect";
  return isRight ? undefined : `the valid value gives ${outcome.is} ${outcome.text ?? ""}`;
}

const mistakesOf = ({ mistakes }: Rows): Mistake[] =>
  mistakes.map((mistake) => (typeof mistake === "string" ? { value: mistake } : mistake));

async function breachesOf(field: FieldName, source: string, hasData: boolean): Promise<string[]> {
  const { flag } = options[field];
  const rows = rowsByFlag[flag]!;
  const inputOf = (from: string, { value, needs = rows.needs }: Mistake) =>
    sources[from]!({ ...base, ...filled(needs) }, flag, fill(value));
  const breaches: (string | undefined)[] = [];

  const valid = { value: rows.valid };
  if (!isForeign(flag, source, valid)) {
    const wanted = JSON.stringify((await loadValid(inputOf("a flag", valid))).config[field]);
    assert.notEqual(wanted, JSON.stringify(options[field].default));

    const isInEffect = (config: Config) => JSON.stringify(config[field]) === wanted;
    breaches.push(
      checkValid(await outcomeOf(inputOf(source, valid), hasData, isInEffect), flag, source, hasData),
    );
  }

  for (const mistake of mistakesOf(rows).filter((one) => !isForeign(flag, source, one))) {
    const outcome = await outcomeOf(inputOf(source, mistake), hasData, () => false);
    // Beside a file, what is at stake follows from that file's other settings.
    const protects = rows.protects && !(source.includes("beside") && mistake.needs);
    breaches.push(checkMistake(outcome, { ...rows, protects }, mistake, hasData));
  }
  return breaches.filter((breach) => breach !== undefined);
}

async function embeddedBreachesOf(field: FieldName, hasData: boolean): Promise<string[]> {
  const { flag, default: byDefault } = options[field];
  const rows = rowsByFlag[flag]!;
  const textsOf = ({ value, needs = rows.needs }: Mistake) => ({
    ...base,
    ...filled(needs),
    [flag]: fill(value),
  });
  const breaches: (string | undefined)[] = [];

  const valid = textsOf({ value: rows.valid });
  const outcome = await embeddedOutcomeOf(valid, hasData);
  const isInEffect = () => storeSettingsOf(false, optionsOf(valid)).config[field] !== byDefault;
  const isRight = rows.needsDatabase ? outcome.is === "failure" : outcome.is === "silence" && isInEffect();
  if (!isRight) breaches.push(`the valid value gives ${outcome.is} ${outcome.text ?? ""}`);

  for (const mistake of mistakesOf(rows))
    breaches.push(checkMistake(await embeddedOutcomeOf(textsOf(mistake), hasData), rows, mistake, hasData));
  return breaches.filter((breach) => breach !== undefined);
}

describe("a setting of etclite's own", () => {
  const own = entries.filter(([, { isExtension }]) => isExtension);
  const workingDir = process.cwd();

  before(async () => {
    // A member with data writes its audit log to a mistaken path, which is relative.
    process.chdir(root);
    other = await Etcd.start({ memory: true });

    const authority = await TestCa.create();
    const { cert, key } = await authority.issue({ organization: "server", ips: ["127.0.0.1"] });
    files.set("server.crt", cert).set("server.key", key).set("ca.crt", authority.cert);
    files
      .set("password", "secret")
      .set("seed.yml", "keys: {/a: b}")
      .set("secret", generateSecret())
      .set("backup.key", await generateKeyFile());
  });
  after(async () => {
    process.chdir(workingDir);
    await other.close();
  });

  it("has rows, with a mistake among them", () => {
    const covered = Object.keys(rowsByFlag).filter((flag) => rowsByFlag[flag]!.mistakes.length > 0);
    assert.deepEqual(covered.sort(), own.map(([, { flag }]) => flag).sort());
  });

  for (const [field, { flag }] of own) {
    it(`${flag} takes effect, stops the start or is a problem`, { timeout: 300_000 }, async () => {
      const breaches: string[] = [];
      for (const hasData of [false, true]) {
        const add = (source: string, found: string[]) =>
          breaches.push(
            ...found.map((text) => `from ${source}, ${hasData ? "with" : "without"} data: ${text}`),
          );

        for (const source of Object.keys(sources)) add(source, await breachesOf(field, source, hasData));
        add("an option of Etcd.start", await embeddedBreachesOf(field, hasData));
      }
      assert.equal(breaches.join("\n"), "");
    });
  }
});

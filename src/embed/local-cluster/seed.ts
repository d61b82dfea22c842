/** Reads a seed file: the console's export format (console/key-file.ts), written as JSON or YAML. */
import { readFile } from "node:fs/promises";
import { isNode, LineCounter, parseDocument } from "yaml";
import { ConfigError } from "../../config/config.ts";
import { type KeyAndValue, KeyFileError, keysOf, parseKeyFile } from "../../console/key-file.ts";
import { errnoMessage } from "../../lib/errno-message.ts";

/**
 * Returns the keys of a seed, which is the path of a file or its parsed content.
 * @throws ConfigError that starts with `FILE:LINE:COLUMN` if the file is malformed.
 */
export async function readSeed(seed: unknown): Promise<KeyAndValue[]> {
  if (typeof seed !== "string") {
    try {
      return keysOf(seed);
    } catch (error) {
      throw new ConfigError(`seed: ${(error as Error).message}`);
    }
  }
  const bytes = await readFile(seed).catch((error) => {
    throw new ConfigError(`cannot read the seed file ${seed}: ${errnoMessage(error)}`);
  });
  const text = decodeUtf8(bytes, seed);
  try {
    return parseKeyFile(text);
  } catch {
    // The YAML parser is much slower. It also reads JSON, and it provides the position of an error.
    return parseYaml(text, seed);
  }
}

/** Invalid bytes must not reach the store as replacement characters. */
function decodeUtf8(bytes: Buffer, path: string): string {
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    const line = bytes.toString().split("\uFFFD", 1)[0]!.split("\n").length;
    throw new ConfigError(
      `${path}:${line}: expected UTF-8 text; write binary data with "encoding": "base64"`,
    );
  }
}

function parseYaml(text: string, path: string): KeyAndValue[] {
  const lineCounter = new LineCounter();
  const document = parseDocument(text, { lineCounter, prettyErrors: false, logLevel: "error" });
  const invalid = (offset: number, problem: string) => {
    const { line, col } = lineCounter.linePos(offset);
    return new ConfigError(`${path}:${Math.max(line, 1)}:${Math.max(col, 1)}: ${problem}`);
  };
  const [syntax] = document.errors;
  if (syntax?.code === "MULTIPLE_DOCS") throw invalid(syntax.pos[0], "expected one YAML document");
  if (syntax) throw invalid(syntax.pos[0], `expected YAML or JSON: ${syntax.message}`);
  try {
    return keysOf(document.toJS());
  } catch (error) {
    // A missing field is reported at its entry.
    const steps = error instanceof KeyFileError ? error.path : [];
    const node = [steps, steps.slice(0, -1), []].map((to) => document.getIn(to, true)).find(isNode);
    throw invalid(node?.range?.[0] ?? 0, (error as Error).message);
  }
}

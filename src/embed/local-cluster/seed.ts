/** Reads a seed file: the console's export format (console/key-file.ts), written as JSON or YAML. */
import { isNode } from "yaml";
import { ConfigError } from "../../config/config.ts";
import { type KeyAndValue, KeyFileError, keysOf, parseKeyFile } from "../../console/key-file.ts";
import { messageOf } from "../../lib/caught.ts";
import { errnoMessage } from "../../lib/errno-message.ts";
import { readText } from "../../lib/runtime/files/read-user-file.ts";
import { checkFileSize, fileBytesMax } from "../../lib/user-files.ts";
import { hasMoreTokensThan } from "../../lib/yaml/linear-parsing.ts";
import { parseOneDocument } from "../../lib/yaml/one-document.ts";

/** An entry with a key and a value has 17 tokens. Parsing this many takes about 200 MiB. */
const yamlTokensMax = 600_000;
const yamlCharactersMax = 16 * 1024 * 1024;
const tooLargeForYaml = "a seed in YAML is limited to 16 MiB and about 35,000 keys: write it as JSON";

/**
 * Returns the keys of a seed, which is the path of a file or its parsed content.
 * @throws ConfigError that starts with `FILE:LINE:COLUMN` if the file is malformed, or with `FILE` if it is
 * also too large for the YAML parser.
 */
export async function readSeed(seed: unknown): Promise<KeyAndValue[]> {
  if (typeof seed !== "string") {
    try {
      return keysOf(seed);
    } catch (error) {
      throw new ConfigError(`seed: ${messageOf(error)}`);
    }
  }

  const text = await readText(seed, fileBytesMax.keys).catch((error) => {
    throw new ConfigError(`cannot read the seed file ${seed}: ${errnoMessage(error)}`);
  });
  try {
    return parseSeed(text, seed);
  } catch (error) {
    throw new ConfigError(messageOf(error));
  }
}

function parseSeed(text: string, path: string): KeyAndValue[] {
  try {
    return parseKeyFile(text);
  } catch (error) {
    // The YAML parser is much slower. It also reads JSON, and it provides the position of an error.
    const fitsYaml = text.length <= yamlCharactersMax && !hasMoreTokensThan(text, yamlTokensMax);
    if (fitsYaml) return parseYaml(text, path);

    const isJson = /^\s*[[{]/.test(text);
    throw new Error(`${path}: ${isJson ? messageOf(error) : tooLargeForYaml}`);
  }
}

function parseYaml(text: string, path: string): KeyAndValue[] {
  const parsed = parseOneDocument(text, path, { schema: "core", hasSecrets: false });
  const { document, repeatedLength, invalid } = parsed;
  checkFileSize(`${path} with its aliases expanded`, text.length + repeatedLength, fileBytesMax.keys);

  try {
    return keysOf(document.toJS());
  } catch (error) {
    // A missing field is reported at its entry.
    const steps = error instanceof KeyFileError ? error.path : [];
    const node = [steps, steps.slice(0, -1), []].map((to) => document.getIn(to, true)).find(isNode);
    throw invalid(node, messageOf(error));
  }
}

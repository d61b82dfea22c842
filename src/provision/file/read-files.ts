/** Reads files of keys, roles and users, in JSON or YAML, and expands the variables in their passwords. */

import type { Environment } from "../../config/environment.ts";
import { errnoMessage } from "../../lib/errno-message.ts";
import { describeBinaryFile } from "../../lib/file-signatures.ts";
import { UnusableFileError } from "../../lib/unusable-file-error.ts";
import { checkFileSize, decodeText, fileBytesMax } from "../../lib/user-files.ts";
import { readChecked, readStandardInput, type SizeCheck } from "../../runtime/files/read-user-file.ts";
import { type SpareMemory, spareMemory } from "../../runtime/spare-memory.ts";
import {
  type Content,
  contentOf,
  type PasswordReader,
  parseJson,
  readJson,
  withoutAccounts,
} from "./content.ts";
import { FileBudget } from "./file-budget.ts";
import { merge } from "./merge.ts";
import type { FileNode } from "./node.ts";
import { objectJson } from "./object-json.ts";
import { passwordReader } from "./password.ts";
import { isJson, startsAsYaml } from "./syntax.ts";
import { keysUnder } from "./under-prefix.ts";
import { tooLargeForYaml, yamlBytesMax } from "./yaml-limits.ts";

/** The caller owns the bytes. */
type InputReader = (check: SizeCheck) => Promise<Uint8Array>;

interface Reading {
  readonly readPassword: PasswordReader;
  readonly under: string | undefined;
}

/** A smaller buffer may be the runtime's pool, which cannot be detached. */
const releasedBytesMin = 256 * 1024;

/**
 * Returns the merged content of the files. The path "-" is standard input.
 * @param under A binary string. With it, each leaf of the files is a key below this prefix.
 * @throws Error that names the file, and the line and column of a mistake in it, or the memory that it needs.
 */
export async function readFiles(
  paths: readonly string[],
  variables: Environment,
  readInput: InputReader = readStandardInput,
  memory: SpareMemory = spareMemory,
  under?: string,
): Promise<Content> {
  const contents: Content[] = [];
  let keyCount = 0;
  for (const path of new Set(paths)) {
    const name = path === "-" ? "standard input" : path;
    const read: InputReader = path === "-" ? readInput : (check) => readChecked(path, check);
    const budget = new FileBudget(name, memory, keyCount);

    const text = await readText(name, read, budget);
    const content = await parse(name, text, { readPassword: passwordReader(variables), under }, budget);
    contents.push(content);
    keyCount += content.keys.length;
    budget.collectGarbage();
  }
  return merge(contents);
}

/**
 * Like `readFiles`, for the parsed content of a file.
 * @throws Error that starts with `name`.
 */
export const readObject = (name: string, content: unknown, variables: Environment): Content =>
  merge([parseJson({ name }, objectJson(name, content), passwordReader(variables))]);

async function readText(name: string, read: InputReader, budget: FileBudget): Promise<string> {
  const checkSize: SizeCheck = ({ bytes, head, isPipe }) => {
    namingBinaryFile(name, head, () => {
      if (bytes > yamlBytesMax && startsAsYaml(name, head))
        throw new UnusableFileError(name, tooLargeForYaml);
      checkFileSize(name, bytes, fileBytesMax.keys);
      budget.admitSize(bytes, isPipe);
    });
  };

  try {
    const bytes = await read(checkSize);
    namingBinaryFile(name, bytes, () => budget.admitBytes(bytes));
    const text = decodeText(bytes, name);
    release(bytes);
    return text;
  } catch (error) {
    throw error instanceof UnusableFileError
      ? error
      : new Error(`cannot read ${name}: ${errnoMessage(error)}`);
  }
}

/** A snapshot or an archive that is too large would not become usable by being smaller. */
function namingBinaryFile(name: string, head: Uint8Array, checkSize: () => void): void {
  try {
    checkSize();
  } catch (error) {
    const binary = describeBinaryFile(head);
    throw binary === undefined ? error : new UnusableFileError(name, binary);
  }
}

/** Empties `bytes`. A collection would not free them, because a finished call may still refer to them. */
function release({ buffer, length }: Uint8Array): void {
  const isOwnBuffer = buffer instanceof ArrayBuffer && buffer.byteLength === length;
  if (isOwnBuffer && length >= releasedBytesMin) buffer.transfer(0);
}

async function parse(
  name: string,
  text: string,
  { readPassword, under }: Reading,
  budget: FileBudget,
): Promise<Content> {
  const isJsonFile = isJson(name, text);
  const read = (root: FileNode): Content => {
    if (under === undefined) return contentOf(root, readPassword);
    return withoutAccounts(keysUnder(under, root, budget.forKeys(isJsonFile ? text : undefined)));
  };

  if (isJsonFile) {
    if (under === undefined) budget.admitJson(text);
    else budget.admitJsonTree(text);
    return readJson({ name, text }, text, read);
  }

  // The YAML parser is slow to load and to run.
  const { countYamlTokens, yamlRoot } = await import("./yaml-node.ts");
  const tokenCount = countYamlTokens(text);
  if (tokenCount === undefined) throw new UnusableFileError(name, tooLargeForYaml);

  budget.admitYaml(tokenCount);
  return read(yamlRoot(name, text, { mergesMaps: under !== undefined }));
}

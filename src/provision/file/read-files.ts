/** Reads files of keys, roles and users, in JSON or YAML, and expands the variables in their passwords. */

import type { Environment } from "../../config/environment.ts";
import { expand } from "../../config/variables.ts";
import { messageOf } from "../../lib/caught.ts";
import { errnoMessage } from "../../lib/errno-message.ts";
import { UnusableFileError } from "../../lib/unusable-file-error.ts";
import { checkFileSize, decodeText, encodingOf, fileBytesMax } from "../../lib/user-files.ts";
import { readChecked, readStandardInput, type SizeCheck } from "../../runtime/files/read-user-file.ts";
import { type SpareMemory, spareMemory } from "../../runtime/spare-memory.ts";
import { passwordBytesMax } from "../../server/auth/password-queue.ts";
import { type Content, contentOf, type PasswordReader, parseJson } from "./content.ts";
import { FileBudget } from "./file-budget.ts";
import { JsonSyntaxError } from "./json-node.ts";
import { merge } from "./merge.ts";
import { FileError } from "./node.ts";
import { tooLargeForYaml, yamlBytesMax } from "./yaml-limits.ts";

/** The caller owns the bytes. */
type InputReader = (check: SizeCheck) => Promise<Uint8Array>;

/** A smaller buffer may be the runtime's pool, which cannot be detached. */
const releasedBytesMin = 256 * 1024;

/**
 * Returns the merged content of the files. The path "-" is standard input.
 * @throws Error that names the file, and the line and column of a mistake in it, or the memory that it needs.
 */
export async function readFiles(
  paths: readonly string[],
  variables: Environment,
  readInput: InputReader = readStandardInput,
  memory: SpareMemory = spareMemory,
): Promise<Content> {
  const contents: Content[] = [];
  let keyCount = 0;
  for (const path of new Set(paths)) {
    const name = path === "-" ? "standard input" : path;
    const read: InputReader = path === "-" ? readInput : (check) => readChecked(path, check);
    const budget = new FileBudget(name, memory, keyCount);

    const text = await readText(name, read, budget);
    const content = await parse(name, text, passwordReader(variables), budget);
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
  parseJson({ name }, JSON.stringify(content) ?? "null", passwordReader(variables));

async function readText(name: string, read: InputReader, budget: FileBudget): Promise<string> {
  const checkSize: SizeCheck = ({ bytes, head, isPipe }) => {
    if (bytes > yamlBytesMax && startsAsYaml(head)) throw new UnusableFileError(name, tooLargeForYaml);
    checkFileSize(name, bytes, fileBytesMax.keys);
    budget.admitSize(bytes, isPipe);
  };

  try {
    const bytes = await read(checkSize);
    budget.admitBytes(bytes);
    const text = decodeText(bytes, name);
    release(bytes);
    return text;
  } catch (error) {
    throw error instanceof UnusableFileError
      ? error
      : new Error(`cannot read ${name}: ${errnoMessage(error)}`);
  }
}

/** Empties `bytes`. A collection would not free them, because a finished call may still refer to them. */
function release({ buffer, length }: Uint8Array): void {
  const isOwnBuffer = buffer instanceof ArrayBuffer && buffer.byteLength === length;
  if (isOwnBuffer && length >= releasedBytesMin) buffer.transfer(0);
}

/** False if `head` has only white space, after which JSON may follow. */
function startsAsYaml(head: Uint8Array): boolean {
  // With `stream`, half a character at the end is no character.
  const text = new TextDecoder(encodingOf(head)).decode(head, { stream: true });
  return text.trim() !== "" && !startsAsJson(text);
}

const startsAsJson = (text: string): boolean => /^\s*[[{]/.test(text);

async function parse(
  name: string,
  text: string,
  readPassword: PasswordReader,
  budget: FileBudget,
): Promise<Content> {
  let jsonError: JsonSyntaxError | undefined;
  if (startsAsJson(text)) {
    budget.admitJson(text);
    try {
      return parseJson({ name, text }, text, readPassword);
    } catch (error) {
      if (!(error instanceof JsonSyntaxError)) throw error;
      jsonError = error;
    }
  }

  // The YAML parser is slow to load and to run.
  const { fitsYaml, yamlRoot } = await import("./yaml-node.ts");
  if (!fitsYaml(text, budget.yamlTokensMax)) {
    if (jsonError !== undefined) throw jsonError;
    throw fitsYaml(text) ? budget.yamlError() : new UnusableFileError(name, tooLargeForYaml);
  }
  return contentOf(yamlRoot(name, text), readPassword);
}

function passwordReader(variables: Environment): PasswordReader {
  return (node) => {
    const written = node.text();
    if (/^\$[A-Z_][A-Z0-9_]*$/.test(written))
      throw new FileError(node, "this would be the password itself: put braces around a variable's name");

    let password: string;
    try {
      password = expand(written, variables).text;
    } catch (error) {
      throw new FileError(node, messageOf(error));
    }

    if (password !== "" && Buffer.byteLength(password) <= passwordBytesMax) return password;
    throw new FileError(node, `expected a password of 1 to ${passwordBytesMax} bytes`);
  };
}

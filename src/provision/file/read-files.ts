/** Reads files of keys, roles and users, in JSON or YAML, and expands the variables in their passwords. */

import type { Environment } from "../../config/environment.ts";
import { expand } from "../../config/variables.ts";
import { messageOf } from "../../lib/caught.ts";
import { errnoMessage } from "../../lib/errno-message.ts";
import { UnusableFileError } from "../../lib/unusable-file-error.ts";
import { checkFileSize, decodeText, fileBytesMax } from "../../lib/user-files.ts";
import { readBytes, readStandardInput } from "../../runtime/files/read-user-file.ts";
import { passwordBytesMax } from "../../server/auth/password-queue.ts";
import { type Content, contentOf, type PasswordReader, parseJson } from "./content.ts";
import { JsonSyntaxError } from "./json-node.ts";
import { merge } from "./merge.ts";
import { FileError } from "./node.ts";

/** Reads standard input to its end, or until it has more than `bytesMax` bytes. */
type InputReader = (bytesMax: number) => Promise<Uint8Array>;

/**
 * Returns the merged content of the files. The path "-" is standard input.
 * @throws Error that names the file, and the line and column of a mistake in it.
 */
export async function readFiles(
  paths: readonly string[],
  variables: Environment,
  readInput: InputReader = readStandardInput,
): Promise<Content> {
  const contents: Content[] = [];
  for (const path of new Set(paths)) {
    const name = path === "-" ? "standard input" : path;
    const text = await readText(name, path === "-" ? readInput : (bytesMax) => readBytes(path, bytesMax));
    contents.push(await parse(name, text, passwordReader(variables)));
  }
  return merge(contents);
}

/**
 * Like `readFiles`, for the parsed content of a file.
 * @throws Error that starts with `name`.
 */
export const readObject = (name: string, content: unknown, variables: Environment): Content =>
  parseJson({ name }, JSON.stringify(content) ?? "null", passwordReader(variables));

async function readText(name: string, read: InputReader): Promise<string> {
  try {
    const bytes = await read(fileBytesMax.keys);
    checkFileSize(name, bytes.length, fileBytesMax.keys);
    return decodeText(bytes, name);
  } catch (error) {
    throw error instanceof UnusableFileError
      ? error
      : new Error(`cannot read ${name}: ${errnoMessage(error)}`);
  }
}

async function parse(name: string, text: string, readPassword: PasswordReader): Promise<Content> {
  let jsonError: JsonSyntaxError | undefined;
  if (/^\s*[[{]/.test(text)) {
    try {
      return parseJson({ name, text }, text, readPassword);
    } catch (error) {
      if (!(error instanceof JsonSyntaxError)) throw error;
      jsonError = error;
    }
  }

  // The YAML parser is slow to load and to run.
  const { fitsYaml, tooLargeForYaml, yamlRoot } = await import("./yaml-node.ts");
  if (!fitsYaml(text)) throw jsonError ?? new UnusableFileError(name, tooLargeForYaml);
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

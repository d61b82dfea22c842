/** Turns a password as it is written in a file into the real one. */
import type { Environment } from "../../config/environment.ts";
import { type Expanded, expand } from "../../config/variables.ts";
import { messageOf } from "../../lib/caught.ts";
import { isPlaceholder } from "../../lib/mistaken-path.ts";
import { invisibleIn, secretIn } from "../../lib/user-files.ts";
import { passwordBytesMax } from "../../server/auth/password-queue.ts";
import type { PasswordReader } from "./content.ts";
import { FileError, type FileNode } from "./node.ts";

const placeholder =
  "this placeholder would be the password itself: render the template, or put braces around a variable's " +
  `name, as in \${NAME}. A variable may hold a password of this form`;

export function passwordReader(variables: Environment): PasswordReader {
  return (node) => {
    const { text, contents } = expanded(node, variables);
    const password = secretIn(text);

    // Anyone who reads the file could sign in with it.
    if (contents.size === 0 && isPlaceholder(password)) throw new FileError(node, placeholder);

    const invisible = invisibleIn(password);
    if (invisible) throw new FileError(node, `the password ${invisible}: remove that`);

    if (password !== "" && Buffer.byteLength(password) <= passwordBytesMax) return password;
    throw new FileError(node, `expected a password of 1 to ${passwordBytesMax} bytes`);
  };
}

function expanded(node: FileNode, variables: Environment): Expanded {
  const written = node.text();
  try {
    return expand(written, variables);
  } catch (error) {
    throw new FileError(node, messageOf(error));
  }
}

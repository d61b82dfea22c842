/** Keys and values in the output of etclite's own commands. */

import { toBinaryKey } from "../../../lib/binary-key.ts";
import { displayKey } from "../../../lib/binary-text.ts";
import type { CtlIo } from "../io.ts";

/** A terminal gets control characters as escapes, and a script gets the exact bytes. */
export const storedText = ({ screen }: CtlIo, bytes: Uint8Array): Uint8Array =>
  screen === undefined ? bytes : Buffer.from(displayKey(toBinaryKey(bytes)));

/** Keys and values in the output of etclite's own commands. */
import { displayKey } from "../../../console/bytes.ts";
import { toBinaryKey } from "../../../lib/binary-key.ts";
import type { CtlIo } from "../io.ts";

/** A terminal gets control characters as escapes, and a script gets the exact bytes. */
export const storedText = ({ screen }: CtlIo, bytes: Uint8Array): Uint8Array =>
  screen === undefined ? bytes : Buffer.from(displayKey(toBinaryKey(bytes)));

import { statSync } from "node:fs";

/** Returns the length in bytes, or undefined if the file is missing. */
export const lengthOf = (file: string): number | undefined => statSync(file, { throwIfNoEntry: false })?.size;

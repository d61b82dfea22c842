/** Checks the path of a file or directory that is about to be created. */
import { pathMistake } from "../../lib/mistaken-path.ts";
import { existsBlocking } from "./exists.ts";

/** Like `pathMistake`, but what already exists under its literal name stays in use. */
export function newPathMistake(path: string): string | undefined {
  const mistake = pathMistake(path);
  return mistake === undefined || existsBlocking(path) ? undefined : mistake;
}

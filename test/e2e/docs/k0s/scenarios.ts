/** The scenarios by name. Each has its own hosts, and its steps build on each other. */
import { external, kine } from "./external.ts";
import { single, three } from "./managed.ts";
import { control, pair } from "./pair.ts";
import type { Site } from "./site.ts";

export const scenarios: Readonly<Record<string, (site: Site) => Promise<void>>> = {
  external,
  kine,
  single,
  three,
  pair,
  control,
};

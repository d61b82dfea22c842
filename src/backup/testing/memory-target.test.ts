import { describe } from "node:test";
import { MemoryTarget } from "./memory-target.ts";
import { targetSuite } from "./target-suite.ts";

describe("MemoryTarget", () => {
  targetSuite({ fresh: async () => new MemoryTarget(), largeBytes: 5_000_000 });
});

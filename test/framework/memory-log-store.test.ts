import { describe, it } from "node:test";
import { logStoreContract } from "./log-store-contract.ts";
import { MemoryDatabase } from "./memory-log-store.ts";

describe("the in-memory log store", () => {
  for (const { name, run } of logStoreContract) {
    it(name, () => {
      const database = new MemoryDatabase();
      return run(() => database.connect());
    });
  }
});

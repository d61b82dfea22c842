/**
 * Loaded before the SQLite drivers' tests on Node, which would leave out a driver that does not load. A clone
 * does not install better-sqlite3, so NODE_PATH leads to it.
 */
import { sqliteDriver } from "../../../src/runtime/sqlite/sqlite-driver.ts";

await sqliteDriver("better-sqlite3");

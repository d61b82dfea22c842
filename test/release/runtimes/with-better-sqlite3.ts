/**
 * Loaded before the SQLite drivers' tests on Node, and in their workers: resolves better-sqlite3, which a
 * clone does not install.
 */
import { registerHooks } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { sqliteDriver } from "../../../src/lib/runtime/sqlite/sqlite-driver.ts";

const parentURL = pathToFileURL(join(process.env["BETTER_SQLITE3_PROJECT"]!, "package.json")).href;
registerHooks({
  resolve: (specifier, context, next) =>
    next(specifier, specifier === "better-sqlite3" ? { ...context, parentURL } : context),
});
// The tests leave out a driver that does not load.
await sqliteDriver("better-sqlite3");

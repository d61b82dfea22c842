/** Runs in Chromium, with the browser build of the client. The suite provides `inject`. */
import { connect } from "../../../src/client/entry/client-browser.ts";
import { type Platform, runCase } from "./failover.ts";

export interface PageGlobals {
  inject: Platform["inject"];
  runCase(name: string, endpoints: readonly string[]): Promise<void>;
}

const page = globalThis as unknown as PageGlobals;
page.runCase = (name, endpoints) => runCase(name, { connect, options: { endpoints }, inject: page.inject });

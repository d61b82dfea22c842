/** /debug/vars: a JSON object of diagnostic variables, in the format of Go's expvar package. */

import { rejectOtherMethods } from "../health.ts";
import type { App } from "../routing.ts";

/** Each function is evaluated per request. Names and values follow etcd where they apply. */
export type Variables = Readonly<Record<string, () => unknown>>;

export function addVariables(app: App, variables: Variables): void {
  app.get("/debug/vars", (context) => {
    const lines = Object.keys(variables)
      .sort()
      .map((name) => `${JSON.stringify(name)}: ${JSON.stringify(variables[name]!())}`);
    const headers = { "Content-Type": "application/json; charset=utf-8" };
    return context.body(`{\n${lines.join(",\n")}\n}\n`, 200, headers);
  });
  rejectOtherMethods(app, "/debug/vars");
}

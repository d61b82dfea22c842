/** Writes, deletes and counts many keys as another client. */
import { postJson } from "../../framework/http.ts";
import { base64 } from "./console-page.ts";

export function storeOf(port: number) {
  interface Response {
    readonly header: { readonly revision: string };
    readonly count?: string;
  }
  const post = (path: string, body: unknown) => postJson<Response>(port, `/v3/kv/${path}`, body);
  const rangeOf = (prefix: string) => ({ key: base64(prefix), range_end: base64(`${prefix}~`) });
  const revisionOf = ({ header }: Response) => Number(header.revision);

  return {
    /** Resolves with the last revision. */
    async put(keys: readonly string[]): Promise<number> {
      let revision = 0;
      for (let at = 0; at < keys.length; at += 100) {
        const success = keys.slice(at, at + 100).map((key) => ({ request_put: { key: base64(key) } }));
        revision = revisionOf(await post("txn", { success }));
      }
      return revision;
    },
    /** Sends one request per key. Resolves with the last revision. */
    async removeEach(keys: readonly string[]): Promise<number> {
      let revision = 0;
      for (let at = 0; at < keys.length; at += 20) {
        const calls = keys.slice(at, at + 20).map((key) => post("deleterange", { key: base64(key) }));
        revision = Math.max(...(await Promise.all(calls)).map(revisionOf));
      }
      return revision;
    },
    removePrefix: async (prefix: string) => revisionOf(await post("deleterange", rangeOf(prefix))),
    count: async (prefix: string) =>
      Number((await post("range", { ...rangeOf(prefix), count_only: true })).count ?? 0),
  };
}

export const numbered = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, at) => `${prefix}${String(at).padStart(5, "0")}`);

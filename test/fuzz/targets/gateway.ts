/** Every path of the JSON gateway. The first byte of an input selects the path; the rest is the body. */

import assert from "node:assert/strict";
import { type DescMessage, fromJson, type JsonObject, toJson } from "@bufbuild/protobuf";
import { gatewayPaths } from "../../../src/api/http/json/paths.ts";
import { randomMessage } from "../../../src/codec/testing/random-message.ts";
import { Prng } from "../../../src/lib/testing/prng.ts";
import { callHandler } from "../../../src/transport/testing/standard-fetch.ts";
import type { Random } from "../../framework/random.ts";
import { awaitResponse, checkStatus, LiveServer, peer } from "../live-server.ts";
import { methods } from "../methods.ts";
import type { Target } from "../target.ts";

const routes = Object.entries(gatewayPaths).map(([url, method]) => ({
  url,
  ...methods.find(({ path }) => path === `/${method}`)!,
}));

export async function open(random: Random): Promise<Target> {
  const live = await LiveServer.start();
  const seeds = routes.map(({ input }, at) => {
    const json = toJson(input, randomMessage(new Prng(random.next()), input, { wide: false, depth: 2 }));
    return Buffer.concat([Uint8Array.of(at), Buffer.from(JSON.stringify(json))]);
  });
  return {
    seeds,
    dictionary: ['"key":"YQ=="', "null", "{}", "[", "]", "\n", '"root"', "1e3", "-1"],
    slowMs: 1000,
    async run(input) {
      const { url, path, output } = routes[(input[0] ?? 0) % routes.length]!;
      const disconnect = new AbortController();
      const { signal } = disconnect;
      // A body that arrives with the head and one that is read later take different paths.
      const [arrived, body = null] = input.length % 2 === 0 ? [input.slice(1)] : [undefined, input.slice(1)];
      const request = new Request(`http://a${url}`, { method: "POST", body, signal });
      const response = await awaitResponse(path, callHandler(live.fetch, request, peer, arrived));
      const text = response && (await awaitResponse(path, firstLine(response)));
      disconnect.abort();
      if (response && text !== undefined) checkResponse(response.status, text, output);
      await live.assertResponsive(path);
    },
    close: () => live.close(),
  };
}

interface Status {
  readonly code: number;
  readonly message: string;
}

/** Returns a unary response, or the first message of a stream. */
async function firstLine(response: Response): Promise<string> {
  const parts: Uint8Array[] = [];
  for await (const part of response.body ?? []) {
    parts.push(part);
    if (part.includes(0x0a)) break;
  }
  return Buffer.concat(parts).toString().split("\n", 1)[0]!;
}

function checkResponse(status: number, text: string, output: DescMessage): void {
  // A stream without requests has no responses.
  if (status === 200 && text === "") return;
  // Streams wrap each response in `result` and an error in `error`.
  const response = JSON.parse(text) as JsonObject & Status & { readonly error?: Status | string };
  if (status === 200 && response.error === undefined) {
    fromJson(output, response["result"] ?? response);
    return;
  }
  const { code, message } = typeof response.error === "object" ? response.error : response;
  assert.equal(typeof code, "number", `an error without a code: ${text}`);
  checkStatus(code, message);
}

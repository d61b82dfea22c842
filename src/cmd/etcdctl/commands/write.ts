/** `put`, `del` and `compaction`. */
import { compact, deleteRange, put as method } from "../../../client/methods/kv.ts";
import type { CtlCall } from "../call.ts";
import { badArguments, Exit, ExitCode, orExit } from "../exit.ts";
import { delRequest, putRequest } from "../operations.ts";
import { parseInteger } from "../words.ts";

export async function put(call: CtlCall): Promise<undefined> {
  const request = await putRequest(call, call.io);
  const client = await call.client();
  await call.display("put", await orExit(client.unary(method, request, call.timeout)));
}

export async function del(call: CtlCall): Promise<undefined> {
  const request = await delRequest(call, call.io);
  const client = await call.client();
  await call.display("del", await orExit(client.unary(deleteRange, request, call.timeout)));
}

export async function compaction(call: CtlCall): Promise<undefined> {
  const [arg] = call.args;
  if (arg === undefined || call.args.length !== 1) return badArguments("compaction command needs 1 argument");
  let revision: bigint;
  try {
    revision = parseInteger(arg, 10);
  } catch (error) {
    throw new Exit(ExitCode.error, (error as Error).message);
  }
  const client = await call.client();
  await orExit(client.unary(compact, { revision, physical: call.flags.bool("physical") }, call.timeout));
  call.io.out(`compacted revision ${revision}\n`);
}

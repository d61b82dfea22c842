/** The calls of the auth service that go through the log as they came. */
import type { DescMessage, MessageInitShape } from "@bufbuild/protobuf";
import type { MessageTable } from "../../codec/message-table.ts";
import type { MessageKind } from "../../requests/message-kind.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { proposedFor } from "../caller.ts";
import { unaryList } from "../handler.ts";
import { responseHeader } from "../response-header.ts";
import type { RpcServer } from "../rpc-server.ts";

/** `more` makes what the answer has besides its header of what apply gave. */
export function throughLog<Input extends DescMessage, Output extends DescMessage, Result>(
  kind: MessageKind<Input, Result>,
  output: MessageTable<Output>,
  more: (result: Result) => object = () => ({}),
): (server: RpcServer) => SingleRequestHandler {
  return (server) =>
    unaryList(server, kind.schema, output, async (request, call, bytes) => {
      const result = await proposedFor(server, call, { kind, request, bytes });
      // Every answer of the auth service has its header as field 1; that is more than the types can say here.
      return { header: responseHeader(server), ...more(result) } as unknown as MessageInitShape<Output>;
    });
}

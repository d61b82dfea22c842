/** Handler for Auth methods that propose the client's request unchanged. */
import type { DescMessage, MessageInitShape } from "@bufbuild/protobuf";
import type { MessageTable } from "../../codec/message-table.ts";
import type { MessageKind } from "../../requests/message-kind.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { proposedFor } from "../caller.ts";
import { unaryList } from "../handler.ts";
import { responseHeader } from "../response-header.ts";
import type { RpcServer } from "../rpc-server.ts";

/** `toFields` converts the apply result to the response fields other than the header. */
export function proposingHandler<Input extends DescMessage, Output extends DescMessage, Result>(
  kind: MessageKind<Input, Result>,
  output: MessageTable<Output>,
  toFields: (result: Result) => object = () => ({}),
): (server: RpcServer) => SingleRequestHandler {
  return (server) =>
    unaryList(server, kind.schema, output, async (request, call, bytes) => {
      const result = await proposedFor(server, call, { kind, request, bytes });
      // Every Auth response has the header as field 1, which the types cannot express.
      return { header: responseHeader(server), ...toFields(result) } as unknown as MessageInitShape<Output>;
    });
}

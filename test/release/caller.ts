/** Calls any unary method of a server, using the generated protobuf code. */
import {
  create,
  type DescMethodUnary,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from "@bufbuild/protobuf";
import { Auth } from "../../src/gen/etcdserverpb/rpc_pb.ts";
import { GrpcClient } from "../support/grpc-client.ts";

export interface Login {
  readonly name: string;
  readonly password: string;
}

export class Caller {
  readonly #client: GrpcClient;
  #metadata: Readonly<Record<string, string>> = {};

  constructor(url: string) {
    this.#client = new GrpcClient(url);
  }

  async login(login: Login): Promise<void> {
    const { token } = await this.call(Auth.method.authenticate, login);
    this.#metadata = { token };
  }

  /** Rejects with a `GrpcError`. */
  async call<Method extends DescMethodUnary>(
    method: Method,
    request: MessageInitShape<Method["input"]>,
  ): Promise<MessageShape<Method["output"]>> {
    const bytes = toBinary(method.input, create(method.input, request));
    const path = `/${method.parent.typeName}/${method.name}`;
    return fromBinary(
      method.output,
      await this.#client.unary(path, bytes, 10_000, this.#metadata),
    ) as MessageShape<Method["output"]>;
  }

  close(): void {
    this.#client.close();
  }
}

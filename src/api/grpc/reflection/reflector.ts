/** Responds to reflection requests from the descriptors that `npm run gen` has encoded and indexed. */

import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import { protoFiles } from "../../../codec/gen/descriptors.ts";
import type { ServerReflectionRequest, ServerReflectionResponse } from "../../../codec/gen/plain.ts";
import { decode, encode } from "../../../codec/messages.ts";
import type { PlainInit, Service } from "../../../codec/services.ts";

type Result = PlainInit<ServerReflectionResponse>;

const files = protoFiles.map((file) => ({ ...file, bytes: Buffer.from(file.descriptor, "base64") }));
type File = (typeof files)[number];
const byName = new Map(files.map((file) => [file.name, file]));
const bySymbol = new Map(files.flatMap((file) => file.symbols.map((symbol) => [symbol, file] as const)));

/** The state of one reflection stream. */
export class Reflector {
  readonly #services: readonly Service[];
  /** As in grpc-go, an import is sent only once per stream. */
  readonly #sent = new Set<File>();

  constructor(services: readonly Service[]) {
    this.#services = services;
  }

  /**
   * Returns the encoded response to an encoded request. An unknown name is reported in the response, as
   * NotFound.
   * @throws DecodeError if the request is malformed, EtcdError InvalidArgument if it is empty.
   */
  respond(message: Uint8Array): Uint8Array {
    const request = decode("ServerReflectionRequest", message);
    const response = { valid_host: request.host, original_request: request, ...this.#resultOf(request) };
    return encode("ServerReflectionResponse", response);
  }

  #resultOf(request: ServerReflectionRequest): Result {
    const { file_by_filename: name, file_containing_symbol: symbol } = request;
    const { all_extension_numbers_of_type: type } = request;
    if (name !== undefined) return this.#descriptors(byName.get(name)) ?? notFound("file", name);
    if (symbol !== undefined) return this.#descriptors(bySymbol.get(symbol)) ?? notFound("symbol", symbol);
    if (request.list_services !== undefined) {
      return {
        list_services_response: { service: this.#services.map(({ typeName }) => ({ name: typeName })) },
      };
    }
    // The API has no protobuf extensions.
    if (type !== undefined) {
      return bySymbol.has(type)
        ? { all_extension_numbers_response: { base_type_name: type } }
        : notFound("type", type);
    }
    const extension = request.file_containing_extension;
    if (extension !== undefined) return notFound("extension of", extension.containing_type);
    throw new EtcdError(GrpcCode.invalidArgument, "invalid reflection request: expected a message_request");
  }

  /** Returns `file`, followed by its transitive imports. */
  #descriptors(file: File | undefined): Result | undefined {
    if (file === undefined) return undefined;
    const found = new Set([file]);
    for (const next of found) {
      this.#sent.add(next);
      for (const imported of next.imports.map((name) => byName.get(name)!)) {
        if (!this.#sent.has(imported)) found.add(imported);
      }
    }
    return { file_descriptor_response: { file_descriptor_proto: [...found].map(({ bytes }) => bytes) } };
  }
}

const notFound = (what: string, name: string): Result => ({
  error_response: {
    error_code: GrpcCode.notFound,
    error_message: `${what} ${JSON.stringify(name.slice(0, 256))} not found`,
  },
});

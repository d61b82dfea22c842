/**
 * Types for the gRPC services (src/codec/gen/services.ts) and their messages as plain objects
 * (src/codec/gen/plain.ts). They are independent of `@bufbuild/protobuf`, which neither startup nor the npm
 * package's declarations may need.
 */
import type { PlainMessages } from "./gen/plain.ts";

export type PlainName = keyof PlainMessages;

/** The name of the message whose plain-object type is `T`. `plain` exists only for type inference. */
export type NameOf<T> = PlainName & { readonly plain: T };

/**
 * The input for encoding a client message: a plain object with the field names of the .proto file, all of
 * them optional.
 */
export type PlainInit<T> = T extends Uint8Array | string | number | bigint | boolean | undefined
  ? T
  : T extends readonly (infer E)[]
    ? readonly PlainInit<E>[]
    : { readonly [K in keyof T]?: PlainInit<T[K]> | undefined };

export type MethodKind = "unary" | "client_streaming" | "server_streaming" | "bidi_streaming";

export interface Service {
  readonly typeName: string;
  /** By the method's name in the .proto file. */
  readonly methods: Readonly<
    Record<string, readonly [kind: MethodKind, input: PlainName, output: PlainName]>
  >;
}

export interface ServiceMethod {
  readonly name: string;
  /** `/package.Service/Method`. */
  readonly path: string;
  readonly kind: MethodKind;
  readonly input: PlainName;
  readonly output: PlainName;
}

export const methodsOf = ({ typeName, methods }: Service): ServiceMethod[] =>
  Object.entries(methods).map(([name, [kind, input, output]]) => ({
    name,
    path: `/${typeName}/${name}`,
    kind,
    input,
    output,
  }));

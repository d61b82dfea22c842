/** Client-side descriptors of gRPC methods. */

import type { PlainMessages } from "../../codec/gen/plain.ts";
import { type MethodKind, methodsOf, type NameOf, type Service } from "../../codec/services.ts";

export interface Method<Kind extends MethodKind, Request, Response> {
  readonly kind: Kind;
  /** `/package.Service/Method`. */
  readonly path: string;
  readonly request: NameOf<Request>;
  readonly response: NameOf<Response>;
  /** Whether the method is safe to retry after a call was lost (clientv3's "repeatable"). */
  readonly isRepeatable: boolean;
}

type Methods<Rows extends Service["methods"]> = {
  readonly [Name in keyof Rows & string as Uncapitalize<Name>]: Method<
    Rows[Name][0],
    PlainMessages[Rows[Name][1]],
    PlainMessages[Rows[Name][2]]
  >;
};

/** Returns the methods of a service, keyed by their names in lowerCamelCase. */
export function clientMethods<Rows extends Service["methods"]>(
  service: Service & { readonly methods: Rows },
  repeatable: readonly Uncapitalize<keyof Rows & string>[],
): Methods<Rows> {
  const methods = methodsOf(service).map(({ name, path, kind, input: request, output: response }) => {
    const localName = name.charAt(0).toLowerCase() + name.slice(1);
    const isRepeatable = (repeatable as readonly string[]).includes(localName);
    return [localName, { kind, path, request, response, isRepeatable }];
  });
  return Object.fromEntries(methods) as Methods<Rows>;
}

/** Overrides `isRepeatable`, for a request that is safer or less safe to retry than its method in general. */
export function withRepeatable<M extends { readonly isRepeatable: boolean }>(
  method: M,
  isRepeatable: boolean,
): M {
  return { ...method, isRepeatable };
}

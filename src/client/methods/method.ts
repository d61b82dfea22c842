/** Client-side descriptors of gRPC methods. */
import { type MethodKind, methodsOf, type PlainTable, type ServiceTable } from "../../codec/message-table.ts";

export interface Method<Kind extends MethodKind, Request, Response> {
  readonly kind: Kind;
  /** `/package.Service/Method`. */
  readonly path: string;
  readonly request: PlainTable<Request>;
  readonly response: PlainTable<Response>;
  /** Whether the method is safe to retry after a call was lost (clientv3's "repeatable"). */
  readonly isRepeatable: boolean;
}

type Methods<Service> = {
  readonly [Name in keyof Service]: Service[Name] extends [infer Kind, infer Request, infer Response]
    ? Method<Kind & MethodKind, Request, Response>
    : never;
};

/** Returns the methods of a service, keyed by their names in lowerCamelCase. */
export function clientMethods<Service>(
  service: ServiceTable<Service>,
  repeatable: readonly (keyof Service)[],
): Methods<Service> {
  const methods = methodsOf(service).map(({ name, path, kind, input: request, output: response }) => {
    const localName = name.charAt(0).toLowerCase() + name.slice(1);
    const isRepeatable = repeatable.includes(localName as keyof Service);
    return [localName, { kind, path, request, response, isRepeatable }];
  });
  return Object.fromEntries(methods) as Methods<Service>;
}

/** Overrides `isRepeatable`, for a request that is safer or less safe to retry than its method in general. */
export function withRepeatable<M extends { readonly isRepeatable: boolean }>(
  method: M,
  isRepeatable: boolean,
): M {
  return { ...method, isRepeatable };
}

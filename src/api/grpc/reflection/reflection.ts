/**
 * gRPC server reflection, an etclite extension. It needs no credentials, because it reveals only the
 * published API. The descriptors are loaded when the first stream opens.
 */

import { ServerReflection } from "../../../codec/gen/services.ts";
import { methodsOf, type Service } from "../../../codec/services.ts";
import { StreamBudget } from "../../../transport/admission/backpressure.ts";
import type { StreamRequestHandler } from "../../../transport/grpc.ts";
import type { RpcStreamMethod } from "../method.ts";
import { statusOfStream } from "../status-of.ts";
import type { Reflector } from "./reflector.ts";

/** Both versions have the same messages. */
export const reflectionServices: readonly Service[] = [
  ServerReflection,
  { ...ServerReflection, typeName: "grpc.reflection.v1alpha.ServerReflection" },
];

/** Returns the reflection methods of a server that serves `services`. */
export function reflectionMethods(services: readonly Service[]): RpcStreamMethod<unknown>[] {
  const handler = () => reflectionHandler(services);
  return reflectionServices
    .flatMap(methodsOf)
    .map(({ path }) => ({ path, access: "anyone", learnerServes: "all", handler }));
}

/** A stream's requests are paused until the descriptors are loaded, and while its responses are unread. */
export function reflectionHandler(services: readonly Service[]): StreamRequestHandler {
  return {
    kind: "stream",
    open(call) {
      let reflector: Reflector;
      const fail = (error: unknown) => call.fail(statusOfStream(error));
      const resume = () => {
        if (budget.hasCapacity) call.resume();
      };
      const budget = new StreamBudget(call, resume);
      call.onDrain(resume);
      call.pause();
      import("./reflector.ts")
        .then(({ Reflector }) => {
          reflector = new Reflector(services);
          resume();
        })
        .catch(fail);
      return {
        onMessage(message) {
          try {
            if (!call.write(reflector.respond(message)) || !budget.hasCapacity) call.pause();
          } catch (error) {
            fail(error);
          }
        },
        onHalfClose: () => call.end(),
      };
    },
  };
}

/** Every gRPC method. The first byte of an input selects the method; the rest is the request. */
import { fromBinary, toBinary } from "@bufbuild/protobuf";
import { EtcdError } from "../../../src/codec/errors/etcd-error.ts";
import { randomMessage } from "../../../src/codec/testing/random-message.ts";
import { Prng } from "../../../src/lib/testing/prng.ts";
import { LocalCall } from "../../../src/transport/local/local-call.ts";
import type { Random } from "../../framework/random.ts";
import { awaitResponse, checkStatus, LiveServer, noMetadata, peer } from "../live-server.ts";
import { methods } from "../methods.ts";
import type { Target } from "../target.ts";

export async function open(random: Random): Promise<Target> {
  const live = await LiveServer.start();
  const seeds = methods.flatMap(({ input }, at) =>
    Array.from({ length: 2 }, () => {
      const message = randomMessage(new Prng(random.next()), input, { wide: false, depth: 2 });
      return Uint8Array.of(at, ...toBinary(input, message));
    }),
  );
  return {
    seeds,
    dictionary: ["root", Uint8Array.of(0x0a, 1, 0x61), Uint8Array.of(0x12, 1, 0)],
    inputBytesMax: 64 * 1024,
    slowMs: 1000,
    async run(bytes) {
      const { path, output } = methods[(bytes[0] ?? 0) % methods.length]!;
      const call = new LocalCall(live.routes, { path, metadata: noMetadata, peer });
      try {
        await call.send(bytes.slice(1));
        call.halfClose();
        const response = await awaitResponse(path, call.next());
        if (response !== undefined) fromBinary(output, Buffer.concat([...response]));
      } catch (error) {
        if (!(error instanceof EtcdError)) throw error;
        checkStatus(error.code, error.message);
      }
      call.cancel();
      await live.assertResponsive(path);
    },
    close: () => live.close(),
  };
}

/**
 * An `RpcClient` over HTTP/2, for everything that runs outside a browser.
 *
 *     const client = await Client.connect({ endpoints: ["127.0.0.1:2379"] });
 *     const { kvs } = await client.unary(range, { key }, { timeoutMs: 5_000 });
 *     client.close();
 */
import type { CallChannel } from "./call-channel.ts";
import { Channel, type ChannelOptions } from "./channel.ts";
import { RpcClient, type RpcOptions } from "./rpc-client.ts";

export type { FailedAttempt, RequestOptions } from "./rpc-client.ts";

export interface ClientOptions extends ChannelOptions, RpcOptions {
  readonly endpoints: readonly string[];
  /** Returns a channel to use instead of connecting to `endpoints`. The client closes it. */
  readonly createChannel?: () => CallChannel;
  /** Timeout for the initial authentication. Default: none. */
  readonly connectTimeoutMs?: number | undefined;
  /** Cancels the initial authentication. */
  readonly connectSignal?: AbortSignal | undefined;
}

export class Client extends RpcClient {
  /** Does not authenticate. Use `connect` if there is a `user`. */
  constructor(options: ClientOptions) {
    super(options.createChannel?.() ?? new Channel(options.endpoints, options), options);
  }

  /**
   * Creates a client and, if there is a `user`, authenticates. Rejects if authentication fails or times out.
   */
  static async connect(options: ClientOptions): Promise<Client> {
    const client = new Client(options);
    try {
      await client.authenticate({ timeoutMs: options.connectTimeoutMs, signal: options.connectSignal });
      return client;
    } catch (error) {
      client.close();
      throw error;
    }
  }
}

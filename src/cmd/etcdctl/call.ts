/** One invocation of a command: its flags, arguments, client connections and output. */
import type { Client, ClientOptions, FailedAttempt, RequestOptions } from "../../client/client.ts";
import type { CommandCall } from "../flags/command.ts";
import type { Flag, FlagValues } from "../flags/flags.ts";
import type { StoreConnector } from "./connect.ts";
import type { ConnectionHints } from "./connection-hints.ts";
import { Exit, ExitCode, orExit } from "./exit.ts";
import { formats } from "./global-flags.ts";
import type { CtlIo } from "./io.ts";
import type { Json } from "./print/go-json.ts";
import type { Format, Results } from "./print/results.ts";

export class CtlCall {
  readonly flags: FlagValues;
  readonly args: readonly string[];
  /** The complete command line. */
  readonly words: readonly string[];
  readonly io: CtlIo;
  readonly connectStore: StoreConnector | undefined;
  readonly #inherited: readonly Flag[];
  readonly #hints: ConnectionHints;
  #isPrepared = false;
  /**
   * The configuration of the member on this host, if the endpoints follow its membership. Set by `prepare`.
   */
  hostConfigFile: string | undefined;

  constructor(
    { flags, args, argv, inherited }: CommandCall,
    io: CtlIo,
    connectionHints: ConnectionHints,
    connectStore?: StoreConnector,
  ) {
    this.flags = flags;
    this.args = args;
    this.words = argv;
    this.io = io;
    this.connectStore = connectStore;
    this.#hints = connectionHints;
    this.#inherited = inherited;
  }

  /** Applies environment variables and the context to the flags. Runs only once. */
  async prepare(): Promise<void> {
    if (this.#isPrepared) return;
    this.#isPrepared = true;
    const { flags, io } = this;
    const { applyEnvironment, variableOf } = await import("./environment.ts");
    const isWatch = this.words.includes("watch");
    await applyEnvironment(flags, this.#inherited, io, { isWatch, plainErrors: this.#hints.isEager });
    const { applyContext } = await import("./context-file.ts");
    this.hostConfigFile = await applyContext(flags, this.#inherited, io);
    if (flags.bool("debug")) {
      for (const { name, isSecret } of this.#inherited.toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
        const value = isSecret && flags.text(name) !== "" ? "..." : flags.text(name);
        if (name !== "context") io.err(`${variableOf(name)}=${value}\n`);
      }
    }
  }

  async clientOptions(): Promise<ClientOptions> {
    await this.prepare();
    const { optionsFromFlags } = await import("./connect.ts");
    const options = await optionsFromFlags(this);
    this.checkFormat();
    return options;
  }

  checkFormat(): void {
    if (!formats.includes(this.flags.string("write-out") as Format)) {
      throw new Exit(ExitCode.badFeature, "unsupported output format");
    }
  }

  checkFormatIsSimpleOrJson(): void {
    if (this.format === "simple" || this.format === "json") return;
    throw new Exit(ExitCode.badFeature, `${this.format} not supported as output format`);
  }

  /** The logger name in log lines: "etcd-client" unless the command overrides it. */
  loggerName = "etcd-client";

  /** Connects a client configured from the flags. */
  async client(): Promise<Client> {
    return this.connect(await this.clientOptions());
  }

  /** Whether the binary was invoked as etcdctl, in which case commands must fail as etcdctl's do. */
  get isNamedEtcdctl(): boolean {
    return !this.#hints.isEager;
  }

  /**
   * Connects a client.
   * @throws Exit with `status` if authentication fails.
   */
  async connect(options: ClientOptions, status: ExitCode = ExitCode.badConnection): Promise<Client> {
    const { Client } = await import("../../client/client.ts");
    return orExit(
      Client.connect({
        ...options,
        ...this.#hints.watch(options, this.flags.durationMs("command-timeout")),
        onFailedAttempt: (attempt) => this.#logFailedAttempt(attempt, options),
      }),
      status,
    );
  }

  /**
   * Stops connection hints and retry warnings. Long-running commands call this and then report failures
   * themselves.
   */
  stopHints(): void {
    this.#hints.isWaiting = false;
  }

  /** Logs a failed attempt. It is awaited so that the log line precedes the command's own error message. */
  async #logFailedAttempt(attempt: FailedAttempt, { endpoints }: ClientOptions): Promise<void> {
    this.#hints.lastReason = attempt.error.reason;
    this.#hints.wasRedirected ||= attempt.error.reason === "noConnection";
    if (!this.#hints.isWaiting || (this.#hints.isEager && !this.flags.bool("debug"))) return;
    const { logFailedAttempt } = await import("./failed-attempt.ts");
    logFailedAttempt(this.io, attempt, endpoints, this.loggerName);
  }

  /** Request options with a deadline of --command-timeout from now. */
  get timeout(): RequestOptions {
    return { deadlineMs: performance.now() + this.flags.durationMs("command-timeout") };
  }

  get format(): Format {
    return this.flags.string("write-out") as Format;
  }

  /** Prints the result of a command that etclite adds: `json` with `-w json`, and otherwise `text`. */
  async report(text: string, json: Json): Promise<void> {
    this.io.out(this.format === "json" ? (await import("./print/go-json.ts")).jsonLine(json) : text);
  }

  /** Prints a result in the --write-out format. */
  async display<K extends keyof Results>(kind: K, result: Results[K]): Promise<void> {
    const { display } = await import("./print/display.ts");
    await display(this.io, { format: this.format, isHex: this.flags.bool("hex") }, kind, result);
  }
}

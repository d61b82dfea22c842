/** One run of a command: its flags and arguments, the client it needs, and where its result goes. */
import type { Client, ClientOptions, FailedAttempt, RequestOptions } from "../client/client.ts";
import type { CommandCall } from "../lib/command-line/command.ts";
import type { Flag, FlagValues } from "../lib/command-line/flags.ts";
import { Exit, ExitCode, orExit } from "./exit.ts";
import { formats } from "./global-flags.ts";
import type { CtlIo } from "./io.ts";
import type { Format, Results } from "./print/results.ts";
import type { Trouble } from "./trouble.ts";

export class CtlCall {
  readonly flags: FlagValues;
  readonly args: readonly string[];
  /** The whole command line. */
  readonly words: readonly string[];
  readonly io: CtlIo;
  readonly #inherited: readonly Flag[];
  readonly #trouble: Trouble;
  #isPrepared = false;

  constructor({ flags, args, words, inherited }: CommandCall, io: CtlIo, trouble: Trouble) {
    this.flags = flags;
    this.args = args;
    this.words = words;
    this.io = io;
    this.#trouble = trouble;
    this.#inherited = inherited;
  }

  /** Reads contexts and variables, and checks what all commands with a client check. Once. */
  async prepare(): Promise<void> {
    if (this.#isPrepared) return;
    this.#isPrepared = true;
    const { flags, io } = this;
    const { applyEnvironment, variableOf } = await import("./environment.ts");
    const isWatch = this.words.includes("watch");
    await applyEnvironment(flags, this.#inherited, io, { isWatch, speaksPlainly: this.#trouble.speaksFirst });
    const { applyContext } = await import("./context-file.ts");
    await applyContext(flags, this.#inherited, io);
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

  /** Whose lines of log are told: "etcd-client", or the name that a command gives its clients. */
  loggerName = "etcd-client";

  /** A client as the flags say. */
  async client(): Promise<Client> {
    return this.connect(await this.clientOptions());
  }

  /** By the name etcdctl, a command ends as etcdctl does. */
  get isNamedEtcdctl(): boolean {
    return !this.#trouble.speaksFirst;
  }

  /** Ends the program with `status` if it cannot log in. */
  async connect(options: ClientOptions, status: ExitCode = ExitCode.badConnection): Promise<Client> {
    const { Client } = await import("../client/client.ts");
    return orExit(
      Client.connect({
        ...options,
        ...this.#trouble.watch(options, this.flags.durationMs("command-timeout")),
        onFailedAttempt: (attempt) => this.#tellFailed(attempt, options),
      }),
      status,
    );
  }

  /** For a command that goes on for long: from now on it tells itself what becomes of its calls. */
  hasAnswer(): void {
    this.#trouble.isWaiting = false;
  }

  /** Before the command goes on: what it says of the failure comes behind. */
  async #tellFailed(attempt: FailedAttempt, { endpoints }: ClientOptions): Promise<void> {
    this.#trouble.lastRefusal = attempt.error.message;
    if (!this.#trouble.isWaiting || (this.#trouble.speaksFirst && !this.flags.bool("debug"))) return;
    const { tellFailedAttempt } = await import("./failed-attempt.ts");
    tellFailedAttempt(this.io, attempt, endpoints, this.loggerName);
  }

  /** For a command that should not take long: --command-timeout from now on. */
  get timeout(): RequestOptions {
    return { deadlineMs: performance.now() + this.flags.durationMs("command-timeout") };
  }

  get format(): Format {
    return this.flags.string("write-out") as Format;
  }

  /** Prints a result in the format that was asked for. */
  async display<K extends keyof Results>(kind: K, result: Results[K]): Promise<void> {
    const { display } = await import("./print/display.ts");
    await display(this.io, { format: this.format, isHex: this.flags.bool("hex") }, kind, result);
  }
}

/** What the server did and promised during a recording, by position in the disk's requests. */
import type { Disk } from "./disk.ts";

/** How far a member's data reaches, in the revisions of the scenario's model. 0 means that there is none. */
export interface Progress {
  readonly revision: number;
  readonly compactRevision: number;
}

/** A client has learned that `Progress` is durable. That binds every cut at or after `position`. */
export interface Acknowledgement extends Progress {
  readonly position: number;
}

/** The disk received the requests from `from` up to, but not including, `to`. */
export interface Span {
  readonly from: number;
  readonly to: number;
}

/** A system call, as strace prints its start: `fsync(7</data/files/data>`. */
export interface Call extends Span {
  readonly text: string;
}

/** Runs a command so that its syncs and its changes of directories are written to /dev/trace. */
export const tracer =
  "strace --follow-forks --seccomp-bpf -qq --decode-fds=path --signal=none --output=/dev/trace " +
  "--trace=fsync,fdatasync,openat,/^rename,/^link,/^unlink,/^mkdir,rmdir";

export class Timeline {
  readonly acknowledgements: Acknowledgement[] = [];
  /** The completed calls that sync or change something below /data, in the order of completion. */
  readonly calls: Call[] = [];
  readonly #disk: Pick<Disk, "requests">;
  /**
   * The incomplete last line of the trace. strace writes the start of a line before it lets the call proceed.
   */
  #line = "";
  #lineFrom = 0;
  /** The calls whose lines another thread has interrupted, by thread. */
  readonly #unfinished = new Map<string, Omit<Call, "to">>();

  constructor(disk: Pick<Disk, "requests">) {
    this.#disk = disk;
  }

  get position(): number {
    return this.#disk.requests.length;
  }

  acknowledge({ revision, compactRevision }: Progress): void {
    this.acknowledgements.push({ revision, compactRevision, position: this.position });
  }

  /** Takes the next part of the output of `tracer`. */
  addTrace(output: string): void {
    for (const part of output.split(/(?<=\n)/)) {
      if (this.#line === "") this.#lineFrom = this.position;
      this.#line += part;
      if (!part.endsWith("\n")) continue;

      this.#addLine(this.#line);
      this.#line = "";
    }
  }

  /**
   * Returns the spans from a call that matches `first` to the next call that matches `last`, which may be the
   * same one.
   */
  spans(first: RegExp, last: RegExp = first): Span[] {
    const spans: Span[] = [];
    let from: number | undefined;
    for (const call of this.calls) {
      if (first.test(call.text)) from ??= call.from;
      if (from === undefined || !last.test(call.text)) continue;

      spans.push({ from, to: call.to });
      from = undefined;
    }
    return spans;
  }

  #addLine(line: string): void {
    const [, thread = "", text = ""] = /^(\d+) +(.*)/.exec(line) ?? [];
    const started = { text: text.replace(/\) += .*| <unfinished.*/, ""), from: this.#lineFrom };
    if (text.endsWith("<unfinished ...>")) {
      this.#unfinished.set(thread, started);
      return;
    }

    const call = text.startsWith("<...") ? this.#unfinished.get(thread) : started;
    if (call === undefined) return;

    const hasFailed = / = -1 /.test(text);
    const onlyOpens = call.text.startsWith("openat") && !call.text.includes("O_CREAT");
    // A backup reaches its directories through /proc.
    const isOnDisk = /["<](?:\/data|\/proc\/self\/fd)\b/.test(call.text);
    if (isOnDisk && !hasFailed && !onlyOpens) this.calls.push({ ...call, to: this.position });
  }
}

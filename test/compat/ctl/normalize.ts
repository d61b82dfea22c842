/** Masks the output that differs between runs: lease IDs, times and connection addresses. */

export class Normalizer {
  readonly #leases: string[] = [];

  /** Replaces `$LEASE1` with the hexadecimal ID of the first lease granted, and so on. */
  expand(arg: string): string {
    return arg.replaceAll(/\$LEASE(\d+)/g, (all, number: string) => this.#leases[Number(number) - 1] ?? all);
  }

  normalize(text: string, workDir: string): string {
    this.#learn(text);
    let out = text.replaceAll(workDir, "$DIR");
    for (const [at, id] of this.#leases.entries()) {
      const number = BigInt(`0x${id}`);
      out = out.replaceAll(id, `lease${at + 1}`).replaceAll(String(number), `lease${at + 1}`);
      const base64 = Buffer.from(number.toString(16)).toString("base64");
      out = out.replaceAll(number.toString(16), `lease${at + 1}`).replaceAll(base64, `lease${at + 1}`);
    }
    return out
      .split("\n")
      .map(lineWithoutTimes)
      .filter((line) => line !== dropped)
      .join("\n");
  }

  #learn(text: string): void {
    const hex = /^lease ([0-9a-f]{16}) granted with TTL\(\d+s\)$/m.exec(text)?.[1];
    const decimal = /"ID":(\d{10,}),"TTL"/.exec(text)?.[1] ?? /^"ID" : (\d{10,})\n"TTL"/m.exec(text)?.[1];
    const id = hex ?? (decimal && BigInt(decimal).toString(16).padStart(16, "0"));
    if (id !== undefined && !this.#leases.includes(id)) this.#leases.push(id);
  }
}

/** Marks a line for removal. */
const dropped = "\0dropped";

const duration = /\b(?:\d+m)?\d+(?:\.\d+)?(?:ns|µs|Âµs|ms|s)\b/g;

function lineWithoutTimes(line: string): string {
  if (/^\{"level":/.test(line)) return logLine(line);
  if (/^stty: /.test(line)) return dropped;
  // A hint that etclite prints after etcdctl's message.
  if (/^etclite: /.test(line)) return dropped;
  // An etclite extension flag.
  if (/^\s+--at-time\b/.test(line)) return dropped;
  if (/lookup .* no such host/.test(line)) return line.replaceAll(/ on [\d.]+:53/g, "");
  if (/lease1/.test(line)) return maskRemainingTtl(line);
  if (/^"TTL" : /.test(line)) return '"TTL" : <time>';
  if (/took/i.test(line)) return line.replaceAll(duration, "<time>");
  return line;
}

/** Masks a lease's remaining TTL. */
function maskRemainingTtl(line: string): string {
  return line.replace(/remaining\(\d+s\)/, "remaining(<time>)").replace(/"ttl":\d+/, '"ttl":<time>');
}

/** Removes the variable fields and the source location from a log line. */
function logLine(line: string): string {
  const fields = JSON.parse(line) as Record<string, unknown>;
  for (const name of ["ts", "caller", "stacktrace", "took"]) delete fields[name];
  if (typeof fields["target"] === "string") fields["target"] = fields["target"].replace(/0x[0-9a-f]+/, "0x0");
  if (typeof fields["peer"] === "string") fields["peer"] = fields["peer"].replace(/LocalAddr: '[^']*'/, "");
  // Remove the DNS resolver's address.
  if (typeof fields["error"] === "string") fields["error"] = fields["error"].replace(/ on [\d.]+:53/, "");
  return JSON.stringify(Object.fromEntries(Object.entries(fields).sort()));
}

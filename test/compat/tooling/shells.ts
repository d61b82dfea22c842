/** The scripts of `etclite completion` complete command lines in real shells. */
import assert from "node:assert/strict";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { mustExec } from "../../framework/exec.ts";
import { condaCommand, type ToolingSuite } from "./tools.ts";

/** What is typed before the Tab key, and the last argument afterwards. */
const cases = {
  "etclite gat": "gateway",
  "etclite --quota-b": "--quota-backend-bytes",
  "etclite --log-level=de": "--log-level=debug",
  "etclite --config-file sett": "settings.yml",
  "etclite ctl --endpoints=http://a:1 member pro": "promote",
  "etclite ctl alarm dis": "disarm",
  "etclite gateway ": "start",
  "etclite utl snapshot restore --bump": "--bump-revision",
};
const lines = Object.keys(cases);

export async function checkShells({ binary, dir, report }: ToolingSuite): Promise<void> {
  const cwd = join(dir, "shells");
  mkdirSync(join(cwd, "bin"), { recursive: true });
  symlinkSync(binary, join(cwd, "bin", "etclite"));
  writeFileSync(join(cwd, "settings.yml"), "");
  const env = {
    ...process.env,
    TERM: "xterm",
    ZDOTDIR: cwd,
    HISTFILE: "",
    PATH: `${join(cwd, "bin")}${delimiter}${process.env["PATH"]}`,
  };
  const run = async ([command, ...args]: readonly string[], input = "") =>
    (await mustExec(command!, args, { cwd, env, input, timeoutMs: 180_000 })).stdout;
  /** Types each line and Tab on a terminal, then turns the line into an `echo` with Ctrl+A. */
  const type = (shell: readonly string[], setup: string) =>
    run(
      ["script", "-qec", shell.join(" "), "/dev/null"],
      [setup, ...lines.map((line) => `${line}\t\x01echo got$((1)) `), "exit", ""].join("\n"),
    );
  const shells = {
    bash: () => type(["bash", "--norc", "-i"], "source <(etclite completion bash)"),
    zsh: async () =>
      type(
        [...(await condaCommand("zsh")), "-f", "-i"],
        "bindkey -e; autoload -U compinit; compinit -u; source <(etclite completion zsh)",
      ),
    fish: async () => {
      const queries = lines.map((line) => `echo got1 (complete -C '${line}' | cut -f1)`);
      return run([
        ...(await condaCommand("fish")),
        "--no-config",
        "-c",
        ["etclite completion fish | source", ...queries].join(";"),
      ]);
    },
    powershell: async () => {
      const queries = lines.map(
        (line) => `"got1 " + (TabExpansion2 '${line}' ${line.length}).CompletionMatches.CompletionText`,
      );
      writeFileSync(
        join(cwd, "try.ps1"),
        ["etclite completion powershell | Out-String | Invoke-Expression", ...queries].join("\n"),
      );
      return run([...(await condaCommand("pwsh")), "-NoProfile", "-File", "try.ps1"]);
    },
  };
  for (const [name, complete] of Object.entries(shells)) {
    await report.check(
      `completion in ${name}`,
      async () => {
        const output = await complete();
        const completed = [...output.matchAll(/got1 ([^\r\n]*)/g)].map(([, line]) =>
          line!.split(" ").at(-1)!.replace("./", ""),
        );
        assert.deepEqual(completed, Object.values(cases));
      },
      900_000,
    );
  }
}

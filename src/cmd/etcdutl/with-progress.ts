/** Keeps a long command from being silent on a terminal. */
import { showActivity } from "../../lib/progress-bar.ts";
import type { CommandCall } from "../flags/command.ts";

type Run = (call: CommandCall) => Promise<number>;

/** Shows a bar while `run` works. What the command prints replaces the bar, which then continues below. */
export function withProgress(label: string, run: Run): Run {
  return (call) => {
    const { isTerminal = false, out, err } = call.output;
    const activity = showActivity({ isTerminal, err }, label);
    const withoutBar = (write: (text: string) => void) => (text: string) => {
      activity.erase();
      write(text);
    };
    return run({ ...call, output: { out: withoutBar(out), err: withoutBar(err) } }).finally(activity.end);
  };
}

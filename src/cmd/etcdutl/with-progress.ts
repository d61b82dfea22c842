/** Keeps a long command from being silent on a terminal. */
import type { OnLockWait } from "../../datadir/offline/open-stopped.ts";
import { type OnProgress, showActivity } from "../../lib/progress-bar.ts";
import type { CommandCall } from "../flags/command.ts";

type Run = (call: CommandCall, onProgress: OnProgress, onLockWait: OnLockWait) => Promise<number>;

/** Shows a bar while `run` works. What the command prints replaces the bar, which then continues below. */
export function withProgress(label: string, run: Run): (call: CommandCall) => Promise<number> {
  return (call) => {
    const { isTerminal = false, out, err } = call.output;
    const activity = showActivity({ isTerminal, err }, label);
    const withoutBar = (write: (text: string) => void) => (text: string) => {
      activity.erase();
      write(text);
    };
    const output = { out: withoutBar(out), err: withoutBar(err) };
    const onLockWait: OnLockWait = (isWaiting) =>
      activity.relabel(isWaiting ? "waiting for the server to stop" : undefined);
    return run({ ...call, output }, activity.at, onLockWait).finally(activity.end);
  };
}

/** Shows why a read has failed, for no longer than the outage that has caused it. */
import { cluster } from "./cluster.ts";
import { h } from "./dom.ts";
import { errorText } from "./error-text.ts";

/** Returns the error's paragraph. While that is on the page, the end of an outage calls `readAgain`. */
export function readProblem(error: unknown, readAgain: () => unknown): HTMLElement {
  const element = h("p", { class: "problem", role: "alert" }, errorText(error));
  let hadOutage = !cluster.isAvailable;

  const unlisten = cluster.listen(() => {
    hadOutage ||= !cluster.isAvailable;
    const hasRecovered = hadOutage && cluster.isAvailable;
    if (hasRecovered || !element.isConnected) unlisten();
    if (hasRecovered && element.isConnected) readAgain();
  });
  return element;
}

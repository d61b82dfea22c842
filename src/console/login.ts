/** The login dialog. */
import { authenticate } from "../client/methods/auth.ts";
import { pause } from "../client/waiting.ts";
import { hasReason } from "../codec/errors/etcd-error.ts";
import { call, serverUrl, session } from "./api.ts";
import { cluster } from "./cluster.ts";
import { DetailedError, h, patch, showDialog } from "./dom.ts";
import { errorText } from "./error-text.ts";
import { whileVisible } from "./live.ts";
import { consoleLinks } from "./member-link.ts";

const pollIntervalMs = 4_000;

export async function logIn(name: string, password: string): Promise<void> {
  session.start((await call(authenticate, { name, password }, { timeoutMs: 15_000 })).token);
}

/** Resolves when the user has logged in or cancelled, or when authentication has been turned off. */
export async function promptForLogin(isRequired: boolean): Promise<void> {
  const done = new AbortController();
  const obstacle = h("div", { role: "status" });
  /** The error of an attempt that an obstacle has caused. It ends with that obstacle. */
  const failure = h("p", { class: "problem", role: "alert" });

  const showObstacle = async () => {
    const content = await findObstacle();
    patch(obstacle, content);
    if (content.length === 0) patch(failure);
  };
  const follow = async (visible: AbortSignal) => {
    while (!visible.aborted) {
      await showObstacle();
      await pause(pollIntervalMs, visible);
    }
  };
  void whileVisible(done.signal, follow, () => {});
  const unlisten = cluster.listen(() => cluster.state?.auth_enabled === false && done.abort());

  await showDialog({
    title: "Log in",
    body: obstacle,
    fields: [
      { name: "name", label: "User", required: true },
      { name: "password", label: "Password", type: "password", required: true },
    ],
    button: "Log in",
    mandatory: isRequired,
    signal: done.signal,
    submit: ({ name = "", password = "" }) =>
      logIn(name, password).catch(async (error: unknown) => {
        if (hasReason(error, "authNotEnabled")) return;
        if (hasReason(error, "authFailed")) throw error;

        // The attempt can be the first sign of an obstacle.
        await showObstacle();
        if (!obstacle.hasChildNodes()) throw error;

        patch(failure, errorText(error));
        throw new DetailedError("", failure);
      }),
  });
  unlisten();
  done.abort();
}

/** Describes why no user can log in at this member. Empty if there is no known reason. */
async function findObstacle(): Promise<HTMLElement[]> {
  if (cluster.unresponsiveSince !== undefined) {
    const text = "This member does not respond. Logging in is not possible until it does.";
    return [h("p", {}, text), h("div", { class: "row wrap" }, consoleLinks(cluster.peers))];
  }

  const text =
    'This member cannot reach a leader. Logging in is not possible until it does. "etclite ctl status" shows the cause.';
  return (await isLeaderless()) ? [h("p", {}, text)] : [];
}

/** Checks for a leader through /health, which needs no authentication. */
async function isLeaderless(): Promise<boolean> {
  const signal = AbortSignal.timeout(pollIntervalMs);
  const response = await fetch(`${serverUrl()}/health`, { signal }).catch(() => undefined);
  return /NO LEADER|SHARED LOG/.test((await response?.text().catch(() => "")) ?? "");
}

/** The login dialog. */
import { authenticate } from "../client/methods/auth.ts";
import { pause } from "../client/waiting.ts";
import { hasReason } from "../codec/errors/etcd-error.ts";
import { call, serverUrl, session } from "./api.ts";
import { readState } from "./cluster.ts";
import { showDialog } from "./dom.ts";
import { whileVisible } from "./live.ts";

const pollIntervalMs = 4_000;

export async function logIn(name: string, password: string): Promise<void> {
  session.start((await call(authenticate, { name, password }, { timeoutMs: 15_000 })).token);
}

/** Resolves when the user has logged in or cancelled, or when authentication has been turned off. */
export async function promptForLogin(isRequired: boolean): Promise<void> {
  const text = (await isLeaderless())
    ? 'This member cannot reach a leader. Logging in is not possible until it does. "etclite ctl status" shows the cause.'
    : undefined;

  const done = new AbortController();
  const closeIfAuthIsOff = async (visible: AbortSignal) => {
    await pause(pollIntervalMs, visible);
    const state = await readState(true).catch(() => undefined);
    if (state?.auth_enabled === false) done.abort();
  };
  void whileVisible(done.signal, closeIfAuthIsOff, () => {});

  await showDialog({
    title: "Log in",
    ...(text && { text }),
    fields: [
      { name: "name", label: "User", required: true },
      { name: "password", label: "Password", type: "password", required: true },
    ],
    button: "Log in",
    mandatory: isRequired,
    signal: done.signal,
    submit: ({ name = "", password = "" }) =>
      logIn(name, password).catch((error: unknown) => {
        if (!hasReason(error, "authNotEnabled")) throw error;
      }),
  });
  done.abort();
}

/** Checks for a leader through /health, which needs no authentication. */
async function isLeaderless(): Promise<boolean> {
  const signal = AbortSignal.timeout(1_000);
  const response = await fetch(`${serverUrl()}/health`, { signal }).catch(() => undefined);
  return /NO LEADER|SHARED LOG/.test((await response?.text().catch(() => "")) ?? "");
}

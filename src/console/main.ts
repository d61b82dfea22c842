/** The application shell: navigation, login, theme and the current view. */
import { authenticate } from "../client/methods/auth.ts";
import { messageOf } from "../lib/caught.ts";
import { call, loginRequired, requiresLogin, serverUrl, session } from "./api.ts";
import { cluster } from "./cluster.ts";
import { h, hasDialog, notices, notify, replace, showDialog, svg, viewStale } from "./dom.ts";
import { stateBar } from "./state-bar.ts";
import { mayListLeases, ownPermissions, type Permission } from "./store.ts";
import { nextTheme, showTheme, theme } from "./theme.ts";
import type { View, ViewFactory } from "./view.ts";
import { keysView } from "./views/keys-view.ts";

interface Tab {
  readonly title: string;
  /** SVG path data for a 24 by 24 icon. */
  readonly icon: string;
  readonly load: () => Promise<ViewFactory>;
  /** Whether the view is of use with these permissions. By default it is. */
  readonly isOffered?: (permissions: readonly Permission[] | undefined) => boolean;
}

/** The console opens on the first tab. */
const memberTabs: Readonly<Record<string, Tab>> = {
  keys: {
    title: "Keys",
    icon: "M5 5h6v5H5zM13 14h6v5h-6zM8 10v6.5h5",
    load: async () => keysView,
  },
  cluster: {
    title: "Cluster",
    icon: "M5 4h14v6H5zM5 14h14v6H5zM8 7h.1M8 17h.1",
    load: async () => (await import("./views/cluster-view.ts")).clusterView,
  },
  watch: {
    title: "Watch",
    icon: "M3 12s3.5-6 9-6 9 6 9 6-3.5 6-9 6-9-6-9-6M12 9.5a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5",
    load: async () => (await import("./views/watch-view.ts")).watchView,
  },
  leases: {
    title: "Leases",
    icon: "M12 4a8 8 0 1 0 0 16 8 8 0 0 0 0-16M12 8v4.5l3 2",
    load: async () => (await import("./views/leases-view.ts")).leasesView,
    isOffered: mayListLeases,
  },
  users: {
    title: "Users",
    icon: "M12 4a4 4 0 1 0 0 8 4 4 0 0 0 0-8M4.5 20c.8-4 3.8-5.5 7.500-5.500s6.700 1.500 7.500 5.500",
    load: async () => (await import("./views/users-view.ts")).usersView,
    isOffered: (granted) => granted === undefined,
  },
  metrics: {
    title: "Metrics",
    icon: "M4 19h16M5 15l4-5 4 3 6-8",
    load: async () => (await import("./views/metrics-view.ts")).metricsView,
  },
};

/**
 * The control server's origin, which only `etclite dev` provides. It is "" on the control server's own page.
 */
const controlUrl = document.querySelector<HTMLMetaElement>('meta[name="etclite-control"]')?.content;
const isControlPage = controlUrl === "";

let faultsView: (controlUrl: string) => View;
const faultsTab: Tab = {
  title: "Faults",
  icon: "M13 3 5 14h6l-1 7 8-11h-6z",
  load: async () => () => faultsView(controlUrl!),
};

const tabs: Readonly<Record<string, Tab>> = {
  ...(!isControlPage && memberTabs),
  ...(controlUrl !== undefined && { faults: faultsTab }),
};

let current: { name: string; view: View } | undefined;
let permissions: readonly Permission[] | undefined;

const main = h("main", { id: "main", tabindex: "-1" });
const links = Object.entries(tabs).map(([name, { title, icon }]) => {
  const picture = svg("svg", { viewBox: "0 0 24 24", "aria-hidden": "true" }, svg("path", { d: icon }));
  const link = h("a", { href: `#/${name}` }, picture as never, h("span", {}, title));
  return [name, link] as const;
});
const account = h("div", { class: "row" });

function frame(): void {
  const themeButton = h("button", { class: "quiet" }, `Theme: ${theme()}`);
  themeButton.addEventListener("click", () => {
    themeButton.textContent = `Theme: ${nextTheme()}`;
  });
  document.body.append(
    h("a", { class: "skip", href: "#main", onclick: skipToMain }, "Skip to content"),
    h(
      "header",
      { class: "bar" },
      h("a", { class: "brand", href: "#/" }, "etclite"),
      h(
        "nav",
        { "aria-label": "Views" },
        links.map(([, link]) => link),
      ),
      h("div", { class: "tools row end grow" }, themeButton, account),
    ),
    isControlPage ? "" : stateBar(recreateView),
    main,
    notices,
  );
}

function skipToMain(event: Event): void {
  event.preventDefault();
  main.focus();
}

/** Identifies the latest call of `route`, which supersedes any that is still loading a view. */
let routeCount = 0;

async function route(): Promise<void> {
  const count = ++routeCount;
  const [, name = "", path = ""] = /^#\/(\w+)(?:\/(.*))?$/.exec(location.hash) ?? [];
  const known = tabs[name] ? name : Object.keys(tabs)[0]!;
  for (const [other, link] of links) {
    if (other === known) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
    link.hidden = tabs[other]!.isOffered?.(permissions) === false;
  }
  document.title = `${tabs[known]!.title} · etclite`;
  if (current?.name !== known) {
    const create = await tabs[known]!.load().catch(() => undefined);
    if (count !== routeCount) return;
    if (create === undefined)
      return notify("Cannot load this view. Reload the page once the member responds.", "bad");
    current?.view.leave();
    const view = create({ permissions });
    current = { name: known, view };
    // The cluster view has its own visible heading.
    replace(
      main,
      known !== "cluster" && h("h1", { class: "visually-hidden" }, tabs[known]!.title),
      view.element,
    );
  }
  current.view.show(path);
}

/** Recreates the current view, after a change of user or when a leader is available again. */
function recreateView(): void {
  current?.view.leave();
  current = undefined;
  void route();
}

let isPrompting = false;

async function logIn(isRequired = true): Promise<void> {
  if (isPrompting) return;
  isPrompting = true;
  session.end();
  if (isRequired) replace(account);
  const text = (await isLeaderless())
    ? 'The cluster has no leader. Logging in is not possible until one is elected. "etclite ctl status" shows the cause.'
    : undefined;
  await showDialog({
    title: "Log in",
    ...(text && { text }),
    fields: [
      { name: "name", label: "User", required: true },
      { name: "password", label: "Password", type: "password", required: true },
    ],
    button: "Log in",
    // Cancelling returns to the dialog underneath, whose text the user may have to copy.
    mandatory: isRequired && !hasDialog(),
    submit: async ({ name = "", password = "" }) => {
      session.start((await call(authenticate, { name, password }, { timeoutMs: 15_000 })).token);
    },
  });
  isPrompting = false;
  if (session.token !== null) await start();
}

/** Checks for a leader through /health, which needs no authentication. */
async function isLeaderless(): Promise<boolean> {
  const signal = AbortSignal.timeout(1_000);
  const response = await fetch(`${serverUrl()}/health`, { signal }).catch(() => undefined);
  return /NO LEADER|SHARED LOG/.test((await response?.text()) ?? "");
}

function showAccount(): void {
  const out = () => {
    session.end();
    void start();
  };
  const user = cluster.state?.user;
  // A user without a token is the one that the browser's client certificate names.
  const [text, onclick] = session.token === null ? ["Log in", () => logIn(false)] : ["Log out", out];
  replace(
    account,
    user && [h("span", { class: "user" }, user), h("button", { class: "quiet", onclick }, text)],
  );
}

async function start(): Promise<void> {
  permissions = undefined;
  try {
    await cluster.poll(true);
    if (cluster.state && !cluster.state.auth_enabled) session.end();
    permissions = await ownPermissions();
  } catch (error) {
    // The login dialog is already open.
    if (isPrompting || requiresLogin(error)) return;
    notify(messageOf(error), "bad");
  }
  showAccount();
  recreateView();
}

async function open(): Promise<void> {
  // Loaded now, because this member may be down by the time the user opens the tab.
  if (controlUrl !== undefined) ({ faultsView } = await import("./views/faults-view.ts"));
  window.addEventListener("hashchange", () => void route());
  if (isControlPage) return route();

  await start();
  // The state bar links to this view when the member no longer responds. `route` reports a failed load.
  await memberTabs["cluster"]!.load().catch(() => {});
  // The first key then opens without a further round trip.
  await import("./views/key-pane.ts").catch(() => {});
}

loginRequired.handle = () => void logIn();
viewStale.handle = recreateView;
showTheme();
frame();
void open();

/** The application shell: navigation, login, theme and the current view. */
import { abortPendingCalls, loginRequired, requiresLogin, session } from "./api.ts";
import { cluster } from "./cluster.ts";
import {
  closeDialogs,
  h,
  notices,
  notify,
  replace,
  resumeDialogs,
  suspendDialogs,
  svg,
  viewStale,
} from "./dom.ts";
import { errorText } from "./error-text.ts";
import { promptForLogin } from "./login.ts";
import { stateBar } from "./state-bar.ts";
import { mayListLeases, ownPermissions, type Permission } from "./store.ts";
import { nextTheme, showTheme, theme } from "./theme.ts";
import type { View, ViewFactory } from "./view.ts";
import { keysView } from "./views/keys-view.ts";
import { claimHistoryEntry, currentVisit, startVisit, updateVisit } from "./visit.ts";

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
/** The version of the accounts at which `permissions` were read. Undefined if they may be wrong. */
let permissionsVersion: string | undefined;
let sessionEnd = new AbortController();
/** The user whose data the page shows, or has shown before it was locked. Empty without authentication. */
let shownUser = "";
let visit: object = {};
/** Set from the end of a session until the next one starts. No view exists meanwhile. */
let isLocked = false;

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
  claimHistoryEntry();
  if (isLocked) return;

  const count = ++routeCount;
  const [, name = "", path = ""] = /^#\/(\w+)(?:\/(.*))?$/.exec(location.hash) ?? [];
  const isOffered = (tab: string) =>
    Object.hasOwn(tabs, tab) && tabs[tab]!.isOffered?.(permissions) !== false;
  const known = isOffered(name) ? name : Object.keys(tabs)[0]!;
  for (const [other, link] of links) {
    if (other === known) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
    link.hidden = !isOffered(other);
  }
  document.title = `${tabs[known]!.title} · etclite`;
  if (current?.name !== known) {
    const create = await tabs[known]!.load().catch(() => undefined);
    if (count !== routeCount) return;
    if (create === undefined)
      return notify("Cannot load this view. Reload the page once the member responds.", "bad");
    current?.view.leave();
    const view = create({ permissions, visit, sessionEnded: sessionEnd.signal });
    current = { name: known, view };
    // The cluster view has its own visible heading.
    replace(
      main,
      known !== "cluster" && h("h1", { class: "visually-hidden" }, tabs[known]!.title),
      view.element,
    );
  }
  current.view.show(known === name ? path : "");
}

/** Recreates the current view, after a change of user or permissions, or when a leader is available again. */
function recreateView(): void {
  current?.view.leave();
  current = undefined;
  void route();
}

/**
 * Ends every stream, and takes everything that the user could read off the page. Dialogs with typed text are
 * kept for the same user's return.
 */
function lock(): void {
  isLocked = true;
  routeCount++;
  session.end();
  current?.view.leave();
  current = undefined;
  sessionEnd.abort();
  sessionEnd = new AbortController();
  abortPendingCalls("the session has ended");

  suspendDialogs();
  // Actions that fail from now on must not report their keys either.
  notices.remove();
  replace(main, h("p", { class: "empty locked" }, "You are not logged in."));
  replace(account);
  document.title = "etclite";
}

/** Discards what a user has left behind, including the key in the URL. */
function endVisit(): void {
  closeDialogs();
  startVisit();
  visit = {};
  shownUser = "";
  claimHistoryEntry();
}

let isPrompting = false;

async function prompt(isRequired: boolean): Promise<void> {
  if (isPrompting) return;
  isPrompting = true;
  if (isRequired) lock();
  await promptForLogin(isRequired);
  isPrompting = false;
  if (isLocked || session.token !== null) await start();
}

function logOut(): void {
  lock();
  endVisit();
  void start();
}

function showAccount(): void {
  // A user without a token is the one that the browser's client certificate names.
  const [text, onclick] = session.token === null ? ["Log in", () => prompt(false)] : ["Log out", logOut];
  replace(
    account,
    shownUser && [h("span", { class: "user" }, shownUser), h("button", { class: "quiet", onclick }, text)],
  );
}

/** The same user still needs the report of an interrupted action, and its undo. */
function forgetOtherUser(user: string): void {
  const previous = currentVisit().user;
  const isOtherUser = previous !== "" && user !== "" && user !== previous;
  if (isOtherUser) endVisit();
  if (user !== "") updateVisit({ user });

  const mayBeOtherUser = isLocked && shownUser === "";
  if (isOtherUser || mayBeOtherUser) {
    visit = {};
    replace(notices);
  }
}

async function readPermissions(): Promise<void> {
  // Without a leader, the result is a stored one.
  const version = cluster.isAvailable ? cluster.accountsVersion : undefined;
  const { signal } = sessionEnd;
  const granted = await ownPermissions();
  if (!signal.aborted) [permissions, permissionsVersion] = [granted, version];
}

let isReadingPermissions = false;

/** Recreates the view if the user's permissions have changed. After a failure, the next poll tries again. */
async function followPermissions(): Promise<void> {
  if (isReadingPermissions || !cluster.isAvailable || permissionsVersion === cluster.accountsVersion) return;

  const before = JSON.stringify(permissions);
  isReadingPermissions = true;
  await readPermissions().catch(() => {});
  isReadingPermissions = false;
  if (JSON.stringify(permissions) !== before) recreateView();
}

let isStarting = false;

/** Finds out who the user is, and shows the view for that user. */
async function start(): Promise<void> {
  let problem: string | undefined;
  permissions = undefined;
  permissionsVersion = undefined;
  isStarting = true;
  try {
    await cluster.poll(true);
    if (cluster.state && !cluster.state.auth_enabled) session.end();
    await readPermissions();
  } catch (error) {
    // The login dialog is already open.
    if (isPrompting || requiresLogin(error)) return;
    problem = errorText(error);
  } finally {
    isStarting = false;
  }

  // Without a response, the last known user may not be the one who has just logged in.
  const isUserKnown = cluster.unresponsiveSince === undefined;
  if (isLocked && !isUserKnown) return;

  const user = cluster.state?.user ?? "";
  forgetOtherUser(user);
  shownUser = user;
  isLocked = false;

  main.after(notices);
  if (problem !== undefined) notify(problem, "bad");
  showAccount();
  recreateView();
  resumeDialogs();
}

/** Starts again if authentication has been turned on or off, or if the last start had no response. */
function followUser(): void {
  const isBusy = isStarting || isPrompting || cluster.unresponsiveSince !== undefined;
  if (isBusy) return;

  if (isLocked || cluster.state?.user !== shownUser) void start();
  else void followPermissions();
}

/** The browser can restore the page from its cache, with the content of a visit that has ended meanwhile. */
function reloadIfVisitEnded({ persisted }: PageTransitionEvent): void {
  if (!persisted || history.state === currentVisit().id) return;

  document.body.replaceChildren();
  claimHistoryEntry();
  location.reload();
}

async function open(): Promise<void> {
  // Loaded now, because this member may be down by the time the user opens the tab.
  if (controlUrl !== undefined) ({ faultsView } = await import("./views/faults-view.ts"));
  window.addEventListener("hashchange", () => void route());
  if (isControlPage) return route();

  claimHistoryEntry();
  window.addEventListener("pageshow", reloadIfVisitEnded);
  cluster.listen(followUser);
  await start();
  // The state bar links to this view when the member no longer responds. `route` reports a failed load.
  await memberTabs["cluster"]!.load().catch(() => {});
  // The first key then opens without a further round trip.
  await import("./views/key-pane.ts").catch(() => {});
}

loginRequired.handle = () => void prompt(true);
viewStale.handle = recreateView;
showTheme();
frame();
void open();

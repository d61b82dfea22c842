/** A line for each command of `ctl`. */
import { writeFileSync } from "node:fs";
import { mustExec } from "../../test/framework/exec.ts";
import {
  cpuMsOf,
  cpuMsUntil,
  jsonPrefix,
  type Line,
  type Measure,
  newPath,
  post,
  putAll,
  type Site,
  serverCpuMs,
} from "./site.ts";

type Words = string | ((site: Site) => string | Promise<string>);

async function commandOf(site: Site, executable: readonly string[], words: Words): Promise<string[]> {
  const line = typeof words === "string" ? words : await words(site);
  return [...executable, `--endpoints=${site.server.url}`, "--command-timeout=10m", ...line.split(" ")];
}

/** A command that etcdctl has too. The server's share is the same work on both sides, and is not counted. */
function shared(words: Words, input?: string): Line {
  return { measure: async (site, executable) => cpuMsOf(await commandOf(site, executable, words), input) };
}

const fixed = (words: Words, input?: string): Line => ({ ...shared(words, input), isFixed: true });

function endless(words: Words, isDone: (site: Site, lines: number) => boolean | Promise<boolean>): Line {
  return {
    measure: async (site, executable) =>
      cpuMsUntil(await commandOf(site, executable, words), (lines) => isDone(site, lines)),
  };
}

/** Counts the server too, for a command that leaves it other work than its peer does. */
function withServer(words: Words): Measure {
  return async (site, executable) => {
    const command = await commandOf(site, executable, words);
    let commandMs = 0;
    const serverMs = await serverCpuMs(site, async () => {
      commandMs = await cpuMsOf(command);
    });
    return commandMs + serverMs;
  };
}

const added = (measure: Words, peer: Words): Line => ({
  measure: withServer(measure),
  peer: withServer(peer),
});

let names = 0;
const newName = (): string => `name-${names++}`;

async function newLease(site: Site): Promise<string> {
  const { ID } = await post<{ ID: string }>(site, "lease/grant", { TTL: 3600 });
  return BigInt(ID).toString(16);
}

interface Header {
  readonly revision: string;
  readonly member_id: string;
}

async function headerAfterPut(site: Site): Promise<Header> {
  return (await post<{ header: Header }>(site, "kv/put", { key: btoa("/written") })).header;
}

async function countOf(site: Site, prefix: string): Promise<number> {
  const range = { ...jsonPrefix(prefix), count_only: true };
  return Number((await post<{ count?: string }>(site, "kv/range", range)).count ?? 0);
}

async function deleteTenth({ server, keys }: Site): Promise<string> {
  await putAll(server, keys / 10, (at) => [`/deleted/${at}`, "value"]);
  return "del --prefix --prev-kv /deleted/";
}

/** Only etclite's side runs it. */
async function importUnchanged(site: Site): Promise<string> {
  const path = `${newPath(site)}.json`;
  const script = '"$0" ctl --endpoints="$1" export /text/ >"$2"';
  await mustExec("bash", ["-c", script, site.subject.binary, site.server.url, path]);
  return `import ${path}`;
}

function importOneKey(site: Site): string {
  const path = `${newPath(site)}.json`;
  writeFileSync(path, JSON.stringify([{ key: "/written", value: newName() }]));
  return `import ${path}`;
}

/** The prefix to which `make-mirror` is copying. */
let mirror = "";

function mirrorBinaryValues({ server }: Site): string {
  mirror = `/${newName()}/`;
  return `make-mirror --prefix=/binary/ --dest-prefix=${mirror} ${server.url}`;
}

const largeValue = "x".repeat(1_000_000);
/** A watch prints the type, the key and the value. */
const linesPerEvent = 3;

/** The last lines remove the history that the others read. */
export const ctlLines: Readonly<Record<string, Line>> = {
  get: fixed("get /few"),
  "get --prefix": shared("get --prefix /text/"),
  "get --keys-only": shared("get --prefix --keys-only /text/"),
  "get -w json": shared("get --prefix /text/ -w json"),
  "get -w fields": shared("get --prefix /text/ -w fields"),
  "get -w protobuf": shared("get --prefix /text/ -w protobuf"),
  "get -w fields, binary": shared("get --prefix /binary/ -w fields"),
  "get --hex, binary": shared("get --prefix /binary/ --hex"),
  watch: endless("watch --prefix /text/ --rev 1", ({ keys }, lines) => lines >= linesPerEvent * keys),
  "endpoint hashkv": shared("endpoint hashkv"),
  "snapshot save": shared((site) => `snapshot save ${newPath(site)}`),

  ls: added("ls /text/", "get --prefix --keys-only /text/"),
  "ls --recursive": added("ls --recursive /text/", "get --prefix --keys-only /text/"),
  "ls --size": added("ls --size /text/", "get --prefix /text/"),
  "history --limit 10": added("history /few --limit 10", "get /few"),
  "history, one version": added("history /text/0/0", "get /text/0/0"),
  "history, many versions": added("history /many", ({ keys }) => `get --prefix /text/ --limit ${keys / 10}`),
  diff: added("diff 1 --prefix /text/", "get --prefix /text/"),
  export: added("export /text/", "get --prefix /text/ -w json"),
  import: { ...added(importOneKey, "put /written value"), isFixed: true },
  "import, unchanged": added(importUnchanged, "get --prefix /text/ -w json"),
  edit: { ...added("edit /few", "get /few"), isFixed: true },
  status: { ...added("status", "endpoint status --cluster"), isFixed: true },
  top: { ...added("top --count 1", "endpoint status --cluster"), isFixed: true },

  put: fixed("put /written value"),
  "put, 1 MB": fixed("put /written", largeValue),
  txn: fixed("txn", 'value("/few") = "x"\n\nput /written 1\n\nget /few\n\n'),
  "txn, 1 MB": fixed("txn", `\nput /written "${largeValue}"\n\n\n`),
  "del --prefix": shared(deleteTenth),
  "make-mirror": endless(mirrorBinaryValues, async (site) => (await countOf(site, mirror)) >= site.keys / 50),
  "lease grant": fixed("lease grant 3600"),
  "lease list": fixed("lease list"),
  "lease timetolive": fixed(async (site) => `lease timetolive ${await newLease(site)}`),
  "lease keep-alive": fixed(async (site) => `lease keep-alive --once ${await newLease(site)}`),
  "lease revoke": fixed(async (site) => `lease revoke ${await newLease(site)}`),
  lock: fixed("lock name true"),
  elect: {
    ...endless(
      () => `elect ${newName()} value`,
      (_, lines) => lines >= 2,
    ),
    isFixed: true,
  },
  "alarm list": fixed("alarm list"),
  "endpoint health": fixed("endpoint health"),
  "endpoint status": fixed("endpoint status -w table"),
  "member list": fixed("member list"),
  "move-leader": fixed(
    async (site) => `move-leader ${BigInt((await headerAfterPut(site)).member_id).toString(16)}`,
  ),
  "auth status": fixed("auth status"),
  "role add": fixed(() => `role add ${newName()}`),
  "user add": fixed(() => `user add ${newName()} --no-password`),
  version: fixed("version"),

  compaction: {
    measure: withServer(async (site) => `compaction --physical ${(await headerAfterPut(site)).revision}`),
  },
  defrag: { measure: withServer("defrag") },
};

/**
 * Membership as keys of etcd's v2 store. Up to etcd 3.5 the v2 store is authoritative and the backend rows
 * are stale: they describe each member as it was when added. Every etcd version writes these keys as the data
 * of Raft snapshots, both to files and to peers, and versions up to 3.6 reject a snapshot without them.
 *
 * /0/version                         3.5.0
 *     /0/members/<id>/raftAttributes     {"peerURLs":[...],"isLearner":true}
 *     /0/members/<id>/attributes         {"name":"...","clientURLs":[...]}     once it has started
 *     /0/removed_members/<id>
 */
import type { MemberId } from "../../lib/ids.ts";
import { formatId, type Member, memberFromJson, parseMemberId } from "./member.ts";

export const versionKey = "/0/version";

export interface V2Members {
  readonly members: readonly Member[];
  readonly removed: readonly MemberId[];
  readonly version: string | undefined;
}

/** Returns the member ID in an `attributes` key; undefined for any other key. */
export function memberOfAttributes(key: string): MemberId | undefined {
  const [, id] = /^\/0\/members\/([0-9a-f]{1,16})\/attributes$/.exec(key) ?? [];
  return id === undefined ? undefined : parseMemberId(id);
}

/** A key or, if it has children, a directory. etcd's other fields serve only v2 watchers and are ignored. */
interface Node {
  readonly Path: string;
  readonly Value?: string;
  readonly Children?: Readonly<Record<string, Node>> | null;
}

/**
 * Parses the data of a Raft snapshot.
 * @throws SyntaxError or TypeError if `json` is not a v2 store.
 */
export function membersFromV2Store(json: string): V2Members {
  const { Root: root } = JSON.parse(json) as { Root: Node };
  const cluster = root.Children?.["0"]?.Children ?? {};
  const members = Object.entries(cluster["members"]?.Children ?? {}).map(([name, { Children }]) => {
    const id = parseMemberId(name);
    const { peerUrls, isLearner } = memberFromJson(id, Children?.["raftAttributes"]?.Value ?? "");
    const { name: ownName, clientUrls } = memberFromJson(id, Children?.["attributes"]?.Value ?? "{}");
    return { id, peerUrls, isLearner, name: ownName, clientUrls };
  });
  const removed = Object.keys(cluster["removed_members"]?.Children ?? {}).map(parseMemberId);
  return { members, removed, version: cluster["version"]?.Value };
}

export function membersToV2Store({ members, removed, version }: V2Members): string {
  const dir = (path: string, children: readonly (readonly [string, (path: string) => Node])[]): Node => ({
    Path: path,
    Children: Object.fromEntries(children.map(([name, make]) => [name, make(`${path}/${name}`)])),
  });
  const key =
    (value: unknown) =>
    (path: string): Node => ({
      Path: path,
      Value: typeof value === "string" ? value : JSON.stringify(value),
    });
  const member =
    ({ peerUrls, isLearner, name, clientUrls }: Member) =>
    (path: string) =>
      dir(path, [
        ["raftAttributes", key({ peerURLs: peerUrls, ...(isLearner ? { isLearner } : {}) })],
        ["attributes", key({ name, clientURLs: clientUrls })],
      ]);
  const cluster = (path: string) =>
    dir(path, [
      [
        "members",
        (at) =>
          dir(
            at,
            members.map((each) => [formatId(each.id), member(each)]),
          ),
      ],
      [
        "removed_members",
        (at) =>
          dir(
            at,
            removed.map((id) => [formatId(id), key("")]),
          ),
      ],
      ...(version === undefined ? [] : [["version", key(version)] as const]),
    ]);
  const root = { Path: "/", Children: { "0": cluster("/0"), "1": dir("/1", []) } };
  return JSON.stringify({ Root: root, CurrentVersion: 2 });
}

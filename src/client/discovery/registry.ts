/** The state of a new cluster in a discovery service: its expected size and the members registered so far. */

/** etcd's key layout in the discovery service. */
const root = "/_etcd/registry";
export const sizeKey = (token: string): string => `${root}/${token}/_config/size`;
export const membersPrefix = (token: string): string => `${root}/${token}/members`;
/** `id` is hexadecimal. */
export const memberKey = (token: string, id: string): string => `${membersPrefix(token)}/${id}`;

export interface RegisteredMember {
  readonly key: string;
  /** The member's peer URLs as `name=URL,name=URL`. */
  readonly urls: string;
  /** The revision at which the member registered. The earliest registrations form the cluster. */
  readonly createRevision: bigint;
}

export class Registry {
  readonly #members: RegisteredMember[] = [];

  get count(): number {
    return this.#members.length;
  }

  /** Adds a member. Returns the reason if it is rejected, otherwise undefined. */
  add(member: RegisteredMember): string | undefined {
    if (!member.urls.includes("=")) return "invalid peer info returned from discovery service";
    if (this.#members.some(({ key }) => key === member.key)) {
      return "found duplicate peer from discovery service";
    }
    this.#members.push(member);
    this.#members.sort((a, b) => (a.createRevision < b.createRevision ? -1 : 1));
    return undefined;
  }

  /** Whether a cluster of `size` members is full without the member registered under `key`. */
  isFullFor(key: string, size: number): boolean {
    const index = this.#members.findIndex((member) => member.key === key);
    return index < 0 ? this.#members.length >= size : index >= size;
  }

  /** The first `size` members, in the format of `--initial-cluster`. */
  initialCluster(size: number): string {
    return this.#members
      .slice(0, size)
      .map(({ urls }) => urls)
      .join(",");
  }
}

/** The command that starts a member which was added in the console. */
import type { Member } from "../codec/gen/plain.ts";
import { shellWord } from "../lib/shell-word.ts";

type NamedMember = Pick<Member, "name" | "peerURLs">;

/** `members` includes `added`. Their names and URLs are stored text, which the shell must not interpret. */
export function startCommandOf(added: NamedMember, members: readonly NamedMember[]): string {
  const initialCluster = members.flatMap(({ name, peerURLs }) => peerURLs.map((url) => `${name}=${url}`));
  return [
    `etclite --name=${shellWord(added.name)}`,
    `--initial-advertise-peer-urls=${shellWord(added.peerURLs.join(","))}`,
    `--initial-cluster=${shellWord(initialCluster.join(","))}`,
    "--initial-cluster-state=existing",
  ].join(" \\\n  ");
}

/**
 * Generates the release notes: download verification, upgrade paths (from docs/operations/upgrading.md) and
 * changes (from CHANGELOG.md).
 */
import { namespace, type SigningKey, signer, signersName } from "./sign.ts";
import { sumsName } from "./sums.ts";
import type { Archive } from "./targets.ts";

export const notesName = "RELEASE-NOTES.md";

export interface NotesSources {
  readonly version: string;
  /** The text of CHANGELOG.md. */
  readonly changelog: string;
  /** The text of docs/operations/upgrading.md. */
  readonly upgrading: string;
  /** Undefined if the release is not signed. */
  readonly key: SigningKey | undefined;
  readonly archives: readonly Archive[];
  /** Whether the proof has yet to pass on the binaries. */
  readonly isCandidate: boolean;
}

/** @throws Error if either document does not cover the version. */
export function releaseNotes({
  version,
  changelog,
  upgrading,
  key,
  archives,
  isCandidate,
}: NotesSources): string {
  const [fromEtclite, fromEtcd, back] = upgradeRow(upgrading, version);
  const { heading, changes } = sectionOf(changelog, version);
  return `# etclite ${heading}
${isCandidate ? candidate : ""}
## Verifying the download

${key ? signed(key) : unsigned}
## Installing

Unpack an archive (\`tar -xzf FILE\`) and add its directory to the start of your \`PATH\`; or \`apt install ./FILE.deb\`, or
\`docker load -i FILE\`. \`docs/operations/installation.md\` in each archive has details, and \`docs/getting-started.md\` has the first steps.

| Archive | Build |
| --- | --- |
${archives.map(({ name, isAot }) => `| \`${name}\` | ${isAot ? "AOT" : "JIT"} |`).join("\n")}

An AOT build is compiled to machine code ahead of time. It needs less CPU time, but its compiler is experimental; see \`SECURITY.md\`. A JIT
build compiles the same code at run time. Debian packages and container images contain the binary of the \`linux-amd64\` or \`linux-arm64\`
archive. \`etclite --version\` reports the build.

\`PROOF.md\` has the test results, and the SHA-256 of the binaries that were tested.

## Upgrading

- Rolling upgrade from etclite: ${fromEtclite}. From an older version, upgrade through each release in between, or stop all members.
- From etcd: ${fromEtcd}.
- Rollback: ${back}.

\`docs/operations/upgrading.md\` and \`docs/operations/migrating-from-etcd.md\`, included in each archive, describe the procedure. Save a snapshot first, and check afterwards that
every member is healthy, at the same raft index, and has the same hash:

\`\`\`
etcdctl snapshot save before.db
etcdctl endpoint health --cluster
etcdctl endpoint status --cluster -w table
etcdctl endpoint hashkv --cluster
\`\`\`

## What is new

${changes}
`;
}

const candidate = `
**This is a candidate, not a release.** \`npm run prove\` has not passed on it yet.
`;

const sumsCommand = `sha256sum --check --ignore-missing ${sumsName}`;
const macOsNote = "On macOS, use `shasum -a 256` instead of `sha256sum`.";

const signed = ({
  fingerprint,
}: SigningKey): string => `\`${sumsName}\` has the checksums of all files and is signed. Run this in the directory with \`${sumsName}\`, \`${sumsName}.sig\`, \`${signersName}\` and your other downloads:

\`\`\`sh
ssh-keygen -Y verify -f ${signersName} -I ${signer} -n ${namespace} -s ${sumsName}.sig < ${sumsName} &&
  ${sumsCommand}
\`\`\`

The output must include \`Good "${namespace}" signature for ${signer}\` with the key \`${fingerprint}\`, and \`OK\` for each
file. Keep \`${signersName}\`, and verify later releases with your saved copy: an attacker who can replace the downloads can
replace that file too. \`ssh-keygen\` is part of OpenSSH; version 8.1 or newer is required. ${macOsNote}
`;

const unsigned = `**This release is not signed.** The checksums detect corrupted downloads, but not tampering:

\`\`\`sh
${sumsCommand}
\`\`\`

${macOsNote}
`;

/** Returns the cells that follow the version in its table row. */
function upgradeRow(upgrading: string, version: string): string[] {
  const row = upgrading.split("\n").find((line) => line.startsWith(`| ${version} `));
  if (row === undefined)
    throw new Error(`docs/operations/upgrading.md has no upgrade table row for ${version}`);
  return row
    .split("|")
    .slice(2, -1)
    .map((cell) => cell.trim());
}

/** The heading is the version with its date, or with "(unreleased)". */
function sectionOf(changelog: string, version: string): { heading: string; changes: string } {
  const sections = changelog.split(/^## /m);
  const section = sections.find((text) => /^\S+/.exec(text)?.[0] === version);
  if (section === undefined) throw new Error(`CHANGELOG.md has no section for ${version}`);

  const headingEnd = section.indexOf("\n");
  // Relative links would be broken in the release notes, so only their text is kept.
  const changes = section.slice(headingEnd).replace(/\[([^\]]+)\]\((?!https?:)[^)]*\)/g, "`$1`");
  return { heading: section.slice(0, headingEnd).trim(), changes: changes.trim() };
}

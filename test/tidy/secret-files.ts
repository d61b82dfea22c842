/** Checks that the commands of the guides leave no secret in a file that other users can read. */
import { at, type Source } from "./sources.ts";

/** The commands whose output is a credential, or a copy of the keys. */
const printsSecret =
  /openssl rand|keygen|token create|join-token|etclite init|age --decrypt|ctl export|cat [^>]*\.key|PASSWORD|SECRET/;
const writesFile = /(?<![\d&<=-])> *(?!\/dev\/)[\w/"$~]|\| *(sudo )?tee /;

/** Reports commands that create such a file with the reader's umask. Each block may be pasted alone. */
export function exposedSecrets(sources: readonly Source[]): string[] {
  const guides = sources.filter(({ path }) => path.endsWith(".md") && path !== "CHANGELOG.md");
  return guides.flatMap((guide) =>
    [...guide.text.matchAll(/```sh\n[\s\S]*?```|`[^`\n]+`/g)].flatMap(({ 0: code, index }) => {
      const [unprotected = ""] = code.split(/^ *umask 077$/m);
      const isExposed = (line: string) => createsSecretFile(line) && !line.includes("(umask 077;");
      const lines = unprotected.split("\n").filter(isExposed);
      return lines.map((line) =>
        at(guide, index, `needs \`umask 077\` or \`install -m 600\`: ${line.trim()}`),
      );
    }),
  );
}

const createsSecretFile = (line: string): boolean =>
  (printsSecret.test(line) && writesFile.test(line)) || /pg_dump .*--file/.test(line);

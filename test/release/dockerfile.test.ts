/** deploy/Dockerfile and the release build describe the same image. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { binaryLinks, dataDirs, settings } from "../../scripts/release/image.ts";
import { repository } from "../framework/paths.ts";

const dockerfile = readFileSync(join(repository, "deploy", "Dockerfile"), "utf8").replaceAll(/\\\r?\n/g, "");

/** Returns the fields of an image's configuration that an instruction sets. */
function settingOf(instruction: string, text: string): object {
  switch (instruction) {
    case "FROM":
    case "COPY":
      return {};
    case "USER":
      return { User: text };
    case "ENV":
      return { Env: text.split(/ +/) };
    case "WORKDIR":
      return { WorkingDir: text };
    case "CMD":
      return { Cmd: JSON.parse(text) };
    case "EXPOSE":
      return { ExposedPorts: Object.fromEntries(text.split(" ").map((port) => [`${port}/tcp`, {}])) };
    case "LABEL": {
      const labels = [...text.matchAll(/(\S+)="(.*?)"/g)].map(([, name, value]) => [name, value]);
      return { Labels: Object.fromEntries(labels) };
    }
    default:
      return { [instruction]: text };
  }
}

describe("the Dockerfile", () => {
  it("has the settings of the release image", () => {
    const lastStage = dockerfile.slice(dockerfile.lastIndexOf("\nFROM "));
    const instructions = [...lastStage.matchAll(/^(\w+) (.*)$/gm)];
    const fields = instructions.flatMap(([, name = "", text = ""]) => Object.entries(settingOf(name, text)));

    // A comparison of lists also detects a repeated instruction.
    assert.deepEqual(fields.toSorted(), Object.entries(settings).toSorted());
  });

  it("creates the links and the data directories of the release image", () => {
    assert.deepEqual(
      /for name in (.*?); do ln usr\/local\/bin\/etcd /.exec(dockerfile)?.[1]?.split(" "),
      binaryLinks,
    );
    assert.deepEqual(/install -d -m 1777 (.*)/.exec(dockerfile)?.[1]?.split(" "), dataDirs);
  });
});

/**
 * Replays the transcripts in testdata. `RAFT_TRANSCRIPTS=rewrite` regenerates them from the current behavior;
 * review the diff before committing it.
 */
import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { describe, it } from "node:test";
import { runCommand, TranscriptEnv } from "./testing/transcript/commands.ts";
import { parseCommand, parseTranscript, printTranscript } from "./testing/transcript/parse.ts";

const dir = new URL("./testdata/", import.meta.url);
const rewrite = process.env["RAFT_TRANSCRIPTS"] === "rewrite";

describe("transcripts", () => {
  const files = readdirSync(dir).filter((file) => file.endsWith(".txt"));
  assert.ok(files.length > 0);
  for (const file of files) {
    it(file.replace(".txt", "").replaceAll("-", " "), () => {
      const path = new URL(file, dir);
      const steps = parseTranscript(readFileSync(path, "utf8"));
      const env = new TranscriptEnv();
      const outputs = steps.map((step) => {
        const output = runCommand(env, parseCommand(step.command));
        if (!rewrite) assert.deepEqual(output, step.expected, `${file}:${step.line}: ${step.command}`);
        return output;
      });
      if (rewrite) writeFileSync(path, printTranscript(steps, outputs));
    });
  }
});

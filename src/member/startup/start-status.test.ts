import assert from "node:assert/strict";
import { it } from "node:test";
import { Problems } from "../../lib/problems.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import type { AbsenceReason } from "../../server/members/absence.ts";
import { withStartStatus } from "./start-status.ts";

it("reports why a starting member waits or has closed its ports, and nothing once it has started", async () => {
  let listener = () => {};
  const availability = {
    absence: undefined as AbsenceReason | undefined,
    startWait: undefined as string | undefined,
    watch(added: () => void) {
      listener = added;
    },
  };
  const setAbsence = (absence: AbsenceReason | undefined) => {
    availability.absence = absence;
    listener();
  };
  const texts: string[] = [];
  const status = { waiting: (text: string) => void texts.push(text) };

  const problems = new Problems(new FakeClock());

  await withStartStatus({ availability, problems, status, text: "waiting for a quorum" }, async () => {
    setAbsence(undefined);
    setAbsence("disk-full");
    setAbsence(undefined);

    availability.startWait = "waiting for m2";
    listener();
    problems.set({ kind: "stale-data", text: "has its own status" });
    availability.startWait = "waiting for m3";
    listener();
  });
  setAbsence("stuck");

  assert.deepEqual(texts, [
    "waiting for a quorum",
    "has closed its client ports, because its disk is full",
    "waiting for a quorum",
    "waiting for m2",
  ]);
});

import assert from "node:assert/strict";
import { it } from "node:test";
import type { AbsenceReason } from "../../server/members/absence.ts";
import { withStartStatus } from "./start-status.ts";

it("reports why a starting member has closed its client ports, and nothing once it has started", async () => {
  let listener = () => {};
  const availability = {
    absence: undefined as AbsenceReason | undefined,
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

  await withStartStatus({ availability, status, text: "waiting for a quorum" }, async () => {
    setAbsence(undefined);
    setAbsence("disk-full");
    setAbsence(undefined);
  });
  setAbsence("stuck");

  assert.deepEqual(texts, [
    "waiting for a quorum",
    "has closed its client ports, because its disk is full",
    "waiting for a quorum",
  ]);
});

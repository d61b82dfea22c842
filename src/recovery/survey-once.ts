/** Lets the steps of one recovery share one survey of the WAL. */

import type { WalSurvey } from "./rebuild/survey-wal.ts";

/** Resolves with undefined if the WAL is missing, or has no valid frame. @throws if it cannot be read. */
export type SurveyWal = () => Promise<WalSurvey | undefined>;

/**
 * Returns a function that surveys the WAL at its first call. A survey with failed reads is not passed on,
 * because the disk may have recovered by the next step. Calls must not overlap.
 */
export function surveyOnce(surveyWal: SurveyWal): SurveyWal {
  let known: { readonly survey: WalSurvey | undefined } | undefined;

  return async () => {
    if (known !== undefined) return known.survey;

    const survey = await surveyWal();
    if (!survey?.hasReadErrors) known = { survey };
    return survey;
  };
}

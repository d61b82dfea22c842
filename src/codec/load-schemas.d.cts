/** Evaluates `schemas.ts` at the first call. */
export default function loadSchemas(): typeof import("./schemas.ts");

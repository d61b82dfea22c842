/** Each function evaluates its module at the first call. */
export function loadSchemas(): typeof import("./schemas.ts");
export function loadOtherSchemas(): typeof import("./other-schemas.ts");

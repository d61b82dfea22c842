/** Identifies how the running code was built. */

/** Defined by scripts/executable.ts. */
declare const ETCLITE_AOT: boolean | undefined;

/**
 * Whether this is machine code from Bun's ahead-of-time (AOT) compiler, which runs without a JIT compiler.
 */
export const isAotBuild: boolean = typeof ETCLITE_AOT === "boolean" && ETCLITE_AOT;

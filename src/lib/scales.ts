/** The multiples in which sizes and durations are written. */
export const KiB = 1024;
export const MiB = 1024 * KiB;

export const hourMs = 3_600_000;
export const dayMs = 24 * hourMs;

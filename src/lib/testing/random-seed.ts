/**
 * Returns a new seed for each run. A test prints it when it fails, and the variable SEED then repeats that
 * run.
 */
export function randomSeed(): number {
  return Number(process.env["SEED"] ?? Math.floor(Math.random() * 2 ** 31));
}

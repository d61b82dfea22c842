/**
 * Locks the directory in the first argument and holds the lock until killed. An optional second argument is a
 * user ID to switch to.
 */
import { lockDir } from "../files/dir-lock.ts";
import { sqliteDriver } from "../sqlite/sqlite-driver.ts";

const [dir, userId] = process.argv.slice(2);
try {
  // Load the driver first: the other user may not be able to read the sources.
  await sqliteDriver();
  if (userId !== undefined) process.setuid!(Number(userId));
  await lockDir(dir!);
  process.stdout.write("locked\n");
  setInterval(() => {}, 60_000);
} catch (error) {
  process.stdout.write(`error: ${(error as Error).name}: ${(error as Error).message}\n`);
}

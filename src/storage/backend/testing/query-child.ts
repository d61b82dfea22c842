/** Queries the database in the first argument through a read-write connection, and prints the outcome. */
import { messageOf } from "../../../lib/caught.ts";
import { sqliteDriver } from "../../../runtime/sqlite/sqlite-driver.ts";

try {
  const db = (await sqliteDriver()).open(process.argv[2]!, { readOnly: false });
  db.exec("PRAGMA busy_timeout = 0; SELECT count(*) FROM state");
  if (process.argv[3] === "hold") process.stdin.resume().on("end", () => db.close());
  else db.close();
  process.stdout.write("read");
} catch (error) {
  process.stdout.write(messageOf(error));
}

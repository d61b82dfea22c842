/**
 * Follows a JSON configuration without restarting, and keeps the last valid one. See README.md for how to run
 * it.
 */
import { connect } from "etclite/client";

const client = await connect();

for await (const [stored] of await client.view("examples/config", { prefix: false })) {
  try {
    const { maxUsers } = stored?.json<{ maxUsers: number }>() ?? { maxUsers: 10 };
    console.log(`serving up to ${maxUsers} users`);
  } catch (error) {
    console.log(`ignoring the update: ${error}`);
  }
}

/**
 * A counter that every open tab shares. The page calls etclite directly; see ../README.md for how to serve
 * it.
 */
import { connect } from "etclite/client";

const key = "examples/clicks";
const output = document.querySelector("output")!;
const button = document.querySelector("button")!;

function showError(error: unknown): void {
  document.querySelector("[role=alert]")!.textContent = String(error);
}

async function main(): Promise<void> {
  const endpoint = new URLSearchParams(location.search).get("endpoint") ?? "http://localhost:2379";
  const client = await connect(endpoint);

  // `update` calls the function again if another tab writes first, so concurrent clicks all count.
  button.onclick = () => {
    client.kv.update(key, (current) => String(Number(current?.value ?? 0) + 1)).catch(showError);
  };

  const view = await client.view(key, { prefix: false });
  button.disabled = false;
  for await (const [clicks] of view) output.value = clicks?.value ?? "0";
}

main().catch(showError);

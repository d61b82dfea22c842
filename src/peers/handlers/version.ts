/** GET /version: the server, cluster and storage versions. */
import { versionPage } from "../../lib/versions.ts";
import type { Exchange } from "../http1/exchange.ts";
import type { LocalMember } from "../local-member.ts";

export function handleVersion(exchange: Exchange, member: LocalMember): void {
  if (!exchange.allows("GET")) return;
  exchange.respond(200, { "Content-Type": "application/json" }, versionPage(member.versions));
}

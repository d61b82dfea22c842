/** Stands between a holder and its next guest, so that a test decides what is lost, and when it notices. */
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import { dirname, join } from "node:path";
import type { HolderRecord } from "../sharing/processes-dir.ts";

export class HolderRelay {
  dropsRequests = false;
  dropsResponses = false;
  /** All that the guest has sent, in Latin-1. */
  requests = "";
  readonly #sockets: Socket[] = [];

  /** Relays the connections that are opened while `start` runs. */
  async attach<T>(dataDir: string, start: () => Promise<T>): Promise<T> {
    const path = join(dataDir, "processes", "holder");
    const record: HolderRecord = JSON.parse(readFileSync(path, "utf8"));
    const address = join(dirname(record.address!), "relay");
    const server = createServer((guest) => this.#relay(guest, connect(record.address!)));
    await once(server.listen(address), "listening");

    writeFileSync(path, JSON.stringify({ ...record, address }));
    try {
      return await start();
    } finally {
      writeFileSync(path, JSON.stringify(record));
      server.close();
    }
  }

  #relay(guest: Socket, holder: Socket): void {
    for (const socket of [guest, holder]) this.#sockets.push(socket.unref().on("error", () => {}));

    guest.on("data", (bytes: Buffer) => {
      this.requests += bytes.toString("latin1");
      if (!this.dropsRequests) holder.write(bytes);
    });
    holder.on("data", (bytes) => {
      if (!this.dropsResponses) guest.write(bytes);
    });
  }

  /** Until this call, the guest does not notice that its holder has ended. */
  cut(): void {
    for (const socket of this.#sockets) socket.destroy();
  }
}

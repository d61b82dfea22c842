import { HealthCheckResponse_ServingStatus as Status } from "../../gen/tables/grpc/health/v1/health.ts";

/** Exists only with `--shared-log`, and is SERVING while the member can use the log's store. */
export const sharedLogService = "etclite.SharedLog";

/** Whether client calls are being served. Shared by the gRPC health service, /health and /readyz. */
export class HealthStatus {
  #status: Status;
  #sharedLog: Status | undefined;
  readonly #watchers = new Set<() => void>();

  /** Pass UNKNOWN while the server is starting. */
  constructor(status: Status = Status.SERVING) {
    this.#status = status;
  }

  set(serving: boolean): void {
    this.#status = serving ? Status.SERVING : Status.NOT_SERVING;
    for (const check of this.#watchers) check();
  }

  /** While the shared log is unavailable, the server as a whole is not serving either. */
  setSharedLog(isAvailable: boolean): void {
    this.#sharedLog = isAvailable ? Status.SERVING : Status.NOT_SERVING;
    for (const check of this.#watchers) check();
  }

  get current(): Status {
    return this.#sharedLog === Status.NOT_SERVING ? Status.NOT_SERVING : this.#status;
  }

  /** The empty name stands for the whole server. Returns undefined for an unknown service. */
  of(service: string): Status | undefined {
    if (service === "") return this.current;
    return service === sharedLogService ? this.#sharedLog : undefined;
  }

  /** Calls `listener` on each change of a known service's status. Returns a function that unsubscribes it. */
  watch(listener: (status: Status) => void, service = ""): () => void {
    let known = this.of(service)!;
    const check = () => {
      if (known === this.of(service)) return;
      known = this.of(service)!;
      listener(known);
    };
    this.#watchers.add(check);
    return () => this.#watchers.delete(check);
  }
}

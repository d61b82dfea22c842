import { HealthCheckResponse_ServingStatus as Status } from "../../gen/tables/grpc/health/v1/health.ts";

/** Whether client calls are being served. Shared by the gRPC health service, /health and /readyz. */
export class HealthStatus {
  #status: Status;
  readonly #watchers = new Set<(status: Status) => void>();

  /** Pass UNKNOWN while the server is starting. */
  constructor(status: Status = Status.SERVING) {
    this.#status = status;
  }

  set(serving: boolean): void {
    const status = serving ? Status.SERVING : Status.NOT_SERVING;
    if (status === this.#status) return;
    this.#status = status;
    for (const listener of this.#watchers) listener(status);
  }

  get current(): Status {
    return this.#status;
  }

  watch(listener: (status: Status) => void): () => void {
    this.#watchers.add(listener);
    return () => this.#watchers.delete(listener);
  }
}

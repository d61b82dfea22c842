import { HealthCheckResponse_ServingStatus as Status } from "../../../codec/gen/services.ts";

/** Whether client calls are being served. Shared by the gRPC health service, /health and /readyz. */
export class HealthStatus {
  #status: Status;
  #isImpaired = false;
  readonly #dependencies = new Map<string, Status>();
  readonly #watchers = new Set<() => void>();

  /** Pass UNKNOWN while the server is starting. */
  constructor(status: Status = Status.SERVING) {
    this.#status = status;
  }

  set(serving: boolean): void {
    this.#status = serving ? Status.SERVING : Status.NOT_SERVING;
    for (const check of this.#watchers) check();
  }

  /** While the member sends its clients elsewhere, it is not serving. */
  setImpaired(isImpaired: boolean): void {
    this.#isImpaired = isImpaired;
    for (const check of this.#watchers) check();
  }

  /**
   * Reports an external service under its own name. While it is unavailable, the server as a whole is not
   * serving either.
   */
  setDependency(service: string, isAvailable: boolean): void {
    this.#dependencies.set(service, isAvailable ? Status.SERVING : Status.NOT_SERVING);
    for (const check of this.#watchers) check();
  }

  get current(): Status {
    if (this.#isImpaired) return Status.NOT_SERVING;
    return [...this.#dependencies.values()].includes(Status.NOT_SERVING) ? Status.NOT_SERVING : this.#status;
  }

  /** The known services. The empty name stands for the whole server. */
  get services(): string[] {
    return ["", ...this.#dependencies.keys()];
  }

  /** Returns undefined for an unknown service. */
  of(service: string): Status | undefined {
    return service === "" ? this.current : this.#dependencies.get(service);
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

/** Metrics counters for applied requests. */
export interface OperationCounts {
  readonly ranges: Count;
  readonly puts: Count;
  readonly putBytes: Count;
  readonly deletes: Count;
  /** Transactions with more than one operation. */
  readonly txns: Count;
  readonly leasesGranted: Count;
  readonly leasesRevoked: Count;
  readonly leaseTtlSeconds: { observe(value: number): void };
}

interface Count {
  inc(by?: number): void;
}

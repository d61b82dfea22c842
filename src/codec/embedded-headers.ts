/** The request headers that only the clients of an embedded store send. */

/** On a put that also grants its lease: the TTL of that lease, in seconds. */
export const grantTtlHeader = "grant-ttl";

/**
 * On LeaseTimeToLive: makes the leader report -1 for a lease that has expired, but is not yet revoked. Other
 * callers get 0, as in the lease's last second, because they may take -1 to mean that its keys are gone.
 */
export const reportExpiredHeader = "report-expired";

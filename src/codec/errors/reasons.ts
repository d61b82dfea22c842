/**
 * The errors that etcd 3.7 returns to clients: for each reason, the name of its gRPC code and its message.
 * The messages must match exactly, because clients such as clientv3 identify errors by text. The reasons are
 * etcd's names without the `Err` or `ErrGRPC` prefix.
 */

const keyValue = {
  emptyKey: ["invalidArgument", "etcdserver: key is not provided"],
  keyNotFound: ["invalidArgument", "etcdserver: key not found"],
  valueProvided: ["invalidArgument", "etcdserver: value is provided"],
  leaseProvided: ["invalidArgument", "etcdserver: lease is provided"],
  tooManyOps: ["invalidArgument", "etcdserver: too many operations in txn request"],
  duplicateKey: ["invalidArgument", "etcdserver: duplicate key given in txn request"],
  invalidSortOption: ["invalidArgument", "etcdserver: invalid sort option"],
  compacted: ["outOfRange", "etcdserver: mvcc: required revision has been compacted"],
  futureRev: ["outOfRange", "etcdserver: mvcc: required revision is a future revision"],
  noSpace: ["resourceExhausted", "etcdserver: mvcc: database space exceeded"],
  /** RangeStream supports only ascending key order, without filters. */
  rangeStreamSort: ["unimplemented", "RangeStream does not support custom sort orders"],
  rangeStreamFilter: ["unimplemented", "RangeStream does not support revision filters"],
} as const;

const lease = {
  leaseNotFound: ["notFound", "etcdserver: requested lease not found"],
  leaseExist: ["failedPrecondition", "etcdserver: lease already exists"],
  leaseTtlTooLarge: ["outOfRange", "etcdserver: too large lease TTL"],
} as const;

const watch = {
  watchCanceled: ["canceled", "etcdserver: watch canceled"],
  /** The cancel reason for a watch whose key does not sort before its range_end. */
  emptyWatcherRange: ["unknown", "mvcc: watcher range is empty"],
  /** The cancel reason for a create request whose watch_id is already in use on the stream. */
  watcherDuplicateId: ["unknown", "mvcc: duplicate watch ID provided on the WatchStream"],
} as const;

const member = {
  memberExist: ["failedPrecondition", "etcdserver: member ID already exist"],
  peerUrlExist: ["failedPrecondition", "etcdserver: Peer URLs already exists"],
  /** etcd maps this error to its client-side form, which is sent as Unknown. */
  memberNotEnoughStarted: [
    "unknown",
    "etcdserver: re-configuration failed due to not enough started members",
  ],
  memberBadUrls: ["invalidArgument", "etcdserver: given member URLs are invalid"],
  /** Also returned for a removed member. */
  memberNotFound: ["notFound", "etcdserver: member not found"],
  memberNotLearner: ["failedPrecondition", "etcdserver: can only promote a learner member"],
  learnerNotReady: [
    "failedPrecondition",
    "etcdserver: can only promote a learner member which is in sync with leader",
  ],
  tooManyLearners: ["failedPrecondition", "etcdserver: too many learner members in cluster"],
  clusterIdMismatch: ["failedPrecondition", "etcdserver: cluster ID mismatch"],
} as const;

const auth = {
  rootUserNotExist: ["failedPrecondition", "etcdserver: root user does not exist"],
  rootRoleNotExist: ["failedPrecondition", "etcdserver: root user does not have root role"],
  userAlreadyExist: ["failedPrecondition", "etcdserver: user name already exists"],
  userEmpty: ["invalidArgument", "etcdserver: user name is empty"],
  userNotFound: ["failedPrecondition", "etcdserver: user name not found"],
  roleAlreadyExist: ["failedPrecondition", "etcdserver: role name already exists"],
  roleNotFound: ["failedPrecondition", "etcdserver: role name not found"],
  roleEmpty: ["invalidArgument", "etcdserver: role name is empty"],
  authFailed: ["invalidArgument", "etcdserver: authentication failed, invalid user ID or password"],
  permissionNotGiven: ["invalidArgument", "etcdserver: permission not given"],
  permissionDenied: ["permissionDenied", "etcdserver: permission denied"],
  roleNotGranted: ["failedPrecondition", "etcdserver: role is not granted to the user"],
  permissionNotGranted: ["failedPrecondition", "etcdserver: permission is not granted to the role"],
  authNotEnabled: ["failedPrecondition", "etcdserver: authentication is not enabled"],
  invalidAuthToken: ["unauthenticated", "etcdserver: invalid auth token"],
  invalidAuthMgmt: ["invalidArgument", "etcdserver: invalid auth management"],
  authOldRevision: ["invalidArgument", "etcdserver: revision of auth store is old"],
  /** Unknown, because etcd does not map this error to a gRPC code. */
  noPasswordUser: ["unknown", "auth: authentication failed, password was given for no password user"],
} as const;

const cluster = {
  noLeader: ["unavailable", "etcdserver: no leader"],
  notLeader: ["failedPrecondition", "etcdserver: not leader"],
  leaderChanged: ["unavailable", "etcdserver: leader changed"],
  notCapable: ["failedPrecondition", "etcdserver: not capable"],
  stopped: ["unavailable", "etcdserver: server stopped"],
  timeout: ["unavailable", "etcdserver: request timed out"],
  timeoutDueToLeaderFail: [
    "unavailable",
    "etcdserver: request timed out, possibly due to previous leader failure",
  ],
  timeoutDueToConnectionLost: [
    "unavailable",
    "etcdserver: request timed out, possibly due to connection lost",
  ],
  timeoutWaitAppliedIndex: [
    "unavailable",
    "etcdserver: request timed out, waiting for the applied index took too long",
  ],
  /** Unknown, because etcd does not map this error to a gRPC code. */
  timeoutLeaderTransfer: ["unknown", "etcdserver: request timed out, leader transfer took too long"],
  unhealthy: ["unavailable", "etcdserver: unhealthy cluster"],
  corrupt: ["dataLoss", "etcdserver: corrupt cluster"],
  notSupportedForLearner: ["failedPrecondition", "etcdserver: rpc not supported for learner"],
  badLeaderTransferee: ["failedPrecondition", "etcdserver: bad leader transferee"],
  wrongDowngradeVersionFormat: ["invalidArgument", "etcdserver: wrong downgrade target version format"],
  invalidDowngradeTargetVersion: ["invalidArgument", "etcdserver: invalid downgrade target version"],
  clusterVersionUnavailable: ["failedPrecondition", "etcdserver: cluster version not found during downgrade"],
  downgradeInProcess: ["failedPrecondition", "etcdserver: cluster has a downgrade job in progress"],
  noInflightDowngrade: ["failedPrecondition", "etcdserver: no inflight downgrade job"],
} as const;

const request = {
  requestTooLarge: ["invalidArgument", "etcdserver: request is too large"],
  /** ResourceExhausted in etcd's table, but sent as Unknown, like memberNotEnoughStarted. */
  tooManyRequests: ["unknown", "etcdserver: too many requests"],
  invalidClientApiVersion: ["invalidArgument", "etcdserver: invalid client api version"],
  unknownMethod: ["unknown", "etcdserver: unknown method"],
  /** The server canceled the request. Cancellation by the client yields one of the two `context` errors. */
  canceled: ["canceled", "etcdserver: request canceled"],
  deadlineExceeded: ["deadlineExceeded", "etcdserver: context deadline exceeded"],
  /**
   * Sends the client to another member. The text is from an old grpc-go, and clientv3 retries even a write
   * after it (`isSafeRetryMutableRPC`). It must therefore never be the response to a request that may have
   * been proposed.
   */
  noConnection: ["unavailable", "there is no connection available"],
  contextCanceled: ["canceled", "context canceled"],
  contextDeadlineExceeded: ["deadlineExceeded", "context deadline exceeded"],
} as const;

/** Each reason has a unique message. */
export const reasons = { ...keyValue, ...lease, ...watch, ...member, ...auth, ...cluster, ...request };
export type ErrorReason = keyof typeof reasons;

/** etclite's form of `tooManyRequests` for a call that the memory limit rejects. */
export const memoryShortText = `${request.tooManyRequests[1]} for the member's memory; retry later or raise --memory-limit`;

/**
 * Maps an error text that was received from another process to its reason; undefined if etcd defines no such
 * error. Only this function, and its counterpart in the browser console, identify these errors by text.
 * @param among Finds the first of these reasons anywhere in `text`, with any package prefix ("etcdserver: ",
 * "membership: "). Peer responses and watch cancel reasons need this. By default, the whole text must match.
 */
export function parseReason(text: string, among?: readonly ErrorReason[]): ErrorReason | undefined {
  if (among) return among.find((reason) => text.includes(reasons[reason][1].replace(/^\w+: /, "")));
  if (text === memoryShortText) return "tooManyRequests";
  return (Object.keys(reasons) as ErrorReason[]).find((reason) => reasons[reason][1] === text);
}

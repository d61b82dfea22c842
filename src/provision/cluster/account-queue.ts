/** Applies the changes of roles and users beside other clients, which may make the same ones. */
import { ClientError } from "../../client/client-error.ts";
import { GrpcCode, hasReason } from "../../codec/errors/etcd-error.ts";
import type { Accounts } from "../file/content.ts";
import {
  type AccountChange,
  type AccountStore,
  type Change,
  inSafeOrder,
  planAccounts,
} from "./plan-accounts.ts";

/** How often a change may get no response, as from a member that has frozen. */
const lostResponsesMax = 3;

export class AccountQueue {
  readonly #store: AccountStore;
  readonly #accounts: Accounts;
  readonly #caller: string | undefined;
  #pending: AccountChange[];
  #count: number;
  #lostResponses = 0;

  /** `changes` are the result of `planAccounts` for the other arguments. */
  constructor(
    store: AccountStore,
    accounts: Accounts,
    caller: string | undefined,
    changes: readonly AccountChange[],
  ) {
    this.#store = store;
    this.#accounts = accounts;
    this.#caller = caller;
    this.#pending = [...changes];
    this.#count = changes.length;
  }

  /** The number of changes, including those that have been taken. */
  get count(): number {
    return this.#count;
  }

  take(): AccountChange | undefined {
    return this.#pending.shift();
  }

  /**
   * Applies the change that was taken last. Resolves to false if another client has made it. That client may
   * have wanted other grants or another password, so the rest for that role or user is planned again.
   * @throws FileError if the file does not suit what that client has made, or the error of a call.
   */
  async apply(change: AccountChange): Promise<boolean> {
    try {
      await change.apply();
      return true;
    } catch (error) {
      const mayRepeat = lacksResponse(error) && ++this.#lostResponses <= lostResponsesMax;
      if (!mayRepeat && !isAlreadyMade(change, error)) throw error;

      const replanned = await planAccounts(this.#store, only(change, this.#accounts), this.#caller);
      const isMissing = replanned.some(
        ({ action, detail }) => action === change.action && detail === change.detail,
      );
      if (mayRepeat) return isMissing ? this.apply(change) : true;
      if (isMissing) throw error;

      const others = this.#pending.filter(({ kind, name }) => kind !== change.kind || name !== change.name);
      this.#count += replanned.length + others.length - this.#pending.length - 1;
      this.#pending = inSafeOrder([...replanned, ...others], this.#caller);
      return false;
    }
  }
}

const lacksResponse = (error: unknown): boolean =>
  error instanceof ClientError &&
  (error.code === GrpcCode.deadlineExceeded || error.code === GrpcCode.unavailable);

function isAlreadyMade({ action, detail }: Change, error: unknown): boolean {
  const deletesAccount = action === "delete" && detail === undefined;
  if (deletesAccount) return hasReason(error, "roleNotFound", "userNotFound");
  return hasReason(error, "roleAlreadyExist", "userAlreadyExist", "permissionNotGranted", "roleNotGranted");
}

/** Returns the part of `accounts` that is about the role or user of a change. */
function only({ kind, name }: Change, { roles, users, absent }: Accounts): Accounts {
  const part = <T>(ofKind: Change["kind"], all: ReadonlyMap<string, T> | undefined): Map<string, T> => {
    const entry = ofKind === kind ? all?.get(name) : undefined;
    return new Map(entry === undefined ? [] : [[name, entry]]);
  };
  return {
    roles: part("role", roles),
    users: part("user", users),
    absent: { roles: part("role", absent?.roles), users: part("user", absent?.users) },
  };
}

import type { AccountOwner } from "../admission/account.ts";

/** The owner of an account that a test opens without a socket. */
export const noConnection: AccountOwner = { evict() {}, discardRereadable() {}, abortUnread() {} };

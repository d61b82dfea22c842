/**
 * Checks that a single member does not turn authentication off by itself. An earlier state is a possible one,
 * but clients without credentials could read and change it.
 */

import { hasAuth } from "../world/durable-store.ts";
import type { SimMember } from "../world/sim-member.ts";
import type { SimRecoveryHost } from "../world/sim-recovery-host.ts";
import { Violation } from "./violation.ts";

/** Whether the member's database can be opened, and has authentication enabled. */
const showsAuth = ({ images, startError }: SimMember): boolean =>
  startError === undefined && images.stores.some(hasAuth);

/** Observes the steps of `host` that install another database. An operator's commands use none of them. */
export function checkAuthKept(
  host: SimRecoveryHost,
  member: SimMember,
  fail: (violation: Violation) => void,
) {
  const observed =
    <Args extends unknown[], Result>(step: (...args: Args) => Promise<Result>) =>
    async (...args: Args): Promise<Result> => {
      const hadAuth = showsAuth(member);
      const result = await step.apply(host, args);

      if (hadAuth && !showsAuth(member))
        fail(new Violation("authentication", `${member.name} has turned it off by itself`));
      return result;
    };

  host.repair = observed(host.repair);
  host.rebase = observed(host.rebase);
  host.restoreOver = observed(host.restoreOver);
}

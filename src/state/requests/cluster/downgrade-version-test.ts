/** A no-op that etcd's tests propose to check how members of other versions handle it. */
import { preauthorized } from "../authorize.ts";
import { describesNothing } from "../describe.ts";
import { messageKind } from "../message-kind.ts";
import { addsNothing, type Outcome, untraced } from "../request-kind.ts";

export const downgradeVersionTest = messageKind({
  field: 9900,
  name: "downgradeVersionTest",
  schema: "DowngradeVersionTestRequest",
  touchesData: false,
  audit: undefined,
  addedBytes: addsNothing,
  authorize: preauthorized,
  apply({ store }, _request, { index, term }): Outcome<void> {
    store.applyNothing(index, term);
    return { result: undefined };
  },
  describe: describesNothing,
  ...untraced,
});

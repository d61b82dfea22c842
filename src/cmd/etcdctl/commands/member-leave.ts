/** `member leave`: removes the member at --endpoints from the cluster. */
import * as methods from "../../../client/methods/cluster.ts";
import { printable } from "../../../lib/printable.ts";
import type { CtlCall } from "../call.ts";
import { badArguments, Exit, ExitCode, orExit } from "../exit.ts";
import { messageJson } from "../print/go-json.ts";

export async function leave(call: CtlCall): Promise<undefined> {
  if (call.args.length > 0)
    badArguments("member leave takes no member ID; it removes the member at --endpoints");
  const options = await call.clientOptions();
  const { length } = options.endpoints;
  if (length > 1) {
    badArguments(`member leave requires exactly one endpoint in --endpoints, got ${length}`);
  }
  const client = await call.connect(options);
  const { timeout } = call;
  const listMembers = (linearizable: boolean) =>
    orExit(client.unary(methods.memberList, { linearizable }, timeout));
  const local = await listMembers(false);
  const id = local.header!.member_id;
  // A retry after a lost response must succeed.
  if (!local.members.some(({ ID }) => ID === id)) {
    await call.report("This member has already left the cluster\n", messageJson("MemberListResponse", local));
    return;
  }
  const { members } = await listMembers(true);
  const others = members.filter(({ ID }) => ID !== id);
  if (others.length === 0) throw new Exit(ExitCode.error, "the only member of a cluster cannot leave it");
  const learner = others.find(({ isLearner }) => isLearner);
  if (learner !== undefined) {
    const hex = learner.ID.toString(16);
    throw new Exit(
      ExitCode.error,
      `member ${printable(learner.name) || hex} is still a learner: retry after it has been promoted, or remove it with: member remove ${hex}`,
    );
  }
  const response = await orExit(client.unary(methods.memberRemove, { ID: id }, timeout));
  await call.display("memberRemove", { id, response });
}

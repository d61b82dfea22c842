import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { MemberId } from "../../lib/ids.ts";
import { memberOfAttributes, membersFromV2Store, membersToV2Store } from "./v2-store.ts";

const id = (value: bigint) => value as MemberId;

describe("membership in the v2 store", () => {
  it("parses etcd's format", () => {
    const leaf = (value: unknown) => ({ Value: JSON.stringify(value), Children: null });
    const json = JSON.stringify({
      Root: {
        Path: "/",
        Children: {
          "0": {
            Path: "/0",
            Children: {
              members: {
                Children: {
                  b71f75320dc06a6c: {
                    Children: {
                      attributes: leaf({ name: "m", clientURLs: ["http://a:2379"] }),
                      raftAttributes: leaf({ peerURLs: ["http://a:2380"] }),
                    },
                  },
                  "1f": {
                    Children: { raftAttributes: leaf({ peerURLs: ["http://b:2380"], isLearner: true }) },
                  },
                },
              },
              removed_members: { Children: { "2a": { Value: "", Children: null } } },
              version: { Value: "3.5.0", Children: null },
            },
          },
          "1": { Path: "/1", Children: {} },
        },
      },
      WatcherHub: { EventHistory: {} },
    });
    assert.deepEqual(membersFromV2Store(json), {
      members: [
        {
          id: id(0xb71f75320dc06a6cn),
          peerUrls: ["http://a:2380"],
          isLearner: false,
          name: "m",
          clientUrls: ["http://a:2379"],
        },
        { id: id(0x1fn), peerUrls: ["http://b:2380"], isLearner: true, name: "", clientUrls: [] },
      ],
      removed: [id(0x2an)],
      version: "3.5.0",
    });
  });

  it("round-trips", () => {
    const members = [
      { id: id(1n), peerUrls: ["http://a"], isLearner: true, name: "", clientUrls: [] },
      {
        id: id(2n),
        peerUrls: ["http://b"],
        isLearner: false,
        name: 'the "second"',
        clientUrls: ["http://c"],
      },
    ];
    for (const version of ["3.6.0", undefined]) {
      const all = { members, removed: [id(3n)], version };
      assert.deepEqual(membersFromV2Store(membersToV2Store(all)), all);
    }
    const none = { members: [], removed: [], version: undefined };
    assert.deepEqual(membersFromV2Store(membersToV2Store(none)), none);
  });

  it("extracts the member ID from an attributes key", () => {
    assert.equal(memberOfAttributes("/0/members/b71f75320dc06a6c/attributes"), 0xb71f75320dc06a6cn);
    assert.equal(memberOfAttributes("/0/members/b71f75320dc06a6c/raftAttributes"), undefined);
    assert.equal(memberOfAttributes("/1/0/members/1f/attributes"), undefined);
  });
});

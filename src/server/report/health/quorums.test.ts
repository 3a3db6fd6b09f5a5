// Tests which nodes must keep running.
import { expect, test } from "vitest";
import type { StatusReport } from "../types.ts";
import { nodesNeededFor } from "./quorums.ts";

test.each([
  { behind: [3], needed: [1, 2] },
  { behind: [2, 3], needed: [1, 2, 3] },
])("if voters $behind of three are behind, $needed are needed", ({ behind, needed }) => {
  const members = [1, 2, 3].map((id) => {
    const lagText = behind.includes(id) ? "1 GiB" : null;
    return { id, isUp: true, isVoter: true, lagText, downMs: null, isEmpty: false };
  });
  const facts = { report: { voters: 3, sharing: { voterSets: [] } } as StatusReport, members };
  const found = behind.flatMap((id) =>
    nodesNeededFor(members[id - 1]!, facts, new Set(behind), new Set()),
  );
  expect(new Set(found)).toEqual(new Set(needed));
});

// Tests the check for an earlier conflict, which is a node's first access to its directory.
import { expect, test } from "vitest";
import { NodeDisk } from "../../platform/system/node-disk.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import { ExpectedMember } from "./expected-member.ts";

test("an unusable data directory is explained", async () => {
  const environment: Pick<NodeEnvironment, "disk"> = { disk: new NodeDisk() };
  const expected = ExpectedMember.of(
    environment as NodeEnvironment,
    `${import.meta.filename}/data`,
    0,
  )!;
  await expect(expected.earlierConflict()).rejects.toMatchObject({ code: "NOT_WRITABLE" });
});

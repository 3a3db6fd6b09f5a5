// Tests which failures of a file operation are retried on Windows.
import { expect, test } from "vitest";
import { whenUnused } from "./windows-files.ts";

test.each([
  { code: "EBUSY", failures: 3, calls: 4, outcome: "done" },
  { code: "EPERM", failures: Infinity, calls: 9, outcome: "EPERM" },
  { code: "EIO", failures: 1, calls: 1, outcome: "EIO" },
])("$failures failures with $code end as $outcome", async ({ code, failures, ...expected }) => {
  let calls = 0;
  const call = async (): Promise<string> => {
    if (++calls <= failures) throw Object.assign(new Error(code), { code });
    return "done";
  };
  const outcome = await whenUnused(call, () => Promise.resolve()).catch((error) => error.code);
  expect({ calls, outcome }).toEqual(expected);
});

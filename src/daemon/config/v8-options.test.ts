// The options that the server sets must exist in the V8 it runs on.
import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { BULK_OPTION, v8Options } from "./v8-options.ts";

// This needs a test, because V8 silently ignores an option that it no longer has.
test.each(Object.entries(v8Options))(
  "this V8 has the option %s, with another default",
  (option, value) => {
    const options = execFileSync(process.execPath, ["--v8-options"], { encoding: "utf8" });
    const found = new RegExp(`--${option} .*\\n.*default: (?:--${option}=)?(\\d+)`).exec(options);
    const [low, high] = option.startsWith("invocation")
      ? [value, Number(found?.[1])]
      : [Number(found?.[1]), value];
    expect(low).toBeLessThan(high);
  },
);

test("this V8 has the option for bulk loading, which is off by default", () => {
  const options = execFileSync(process.execPath, ["--v8-options"], { encoding: "utf8" });
  expect(options).toContain(`default: --no-${BULK_OPTION}`);
});

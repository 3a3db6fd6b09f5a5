// Tests that a node serves no data before it has stored the users of its configuration.
import { expect, test } from "vitest";
import type { ConfiguredUser, UserConfiguration } from "../../core/users.ts";
import { restartWithUsers } from "../../testing/restart-with-users.ts";

function defining(...definitions: ConfiguredUser[]): UserConfiguration {
  return { definitions, areChanged: true, hasNewPassword: false };
}

test("neither the open default user nor an old password works while users are stored", async () => {
  const { tester, replayLog } = await restartWithUsers(["app on >old ~* +@all"]);
  void tester.server.users.configure(defining({ name: "app", rules: ["on", ">new"], source: "" }));
  replayLog();
  await expect.poll(() => tester.backend.open.length).toBeGreaterThan(0);
  const client = tester.connect();
  expect(client.ask("GET a")).toMatch(/^-LOADING/);
  expect(client.ask("PING")).toMatch(/^-LOADING/);
  expect(client.ask("INFO persistence")).toContain("loading:1");
  expect(client.ask("AUTH app old")).toBe("");
});

test("the default user of a rewritten redis.conf does not undo a restriction", async () => {
  const { tester, replayLog } = await restartWithUsers(["default -get"]);
  const rules = "on nopass sanitize-payload ~* &* alldbs +@all".split(" ");
  const stored = tester.server.users.configure(defining({ name: "default", rules, source: "" }));
  replayLog();
  await stored;
  expect(tester.connect().ask("GET a")).toMatch(/^-NOPERM/);
});

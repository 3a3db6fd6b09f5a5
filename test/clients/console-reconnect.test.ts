// Tests that the console does not continue as another user after a reconnection.
import { expect, onTestFinished, test } from "vitest";
import { CliSession } from "../../src/cli/console/session.ts";
import { textOf } from "../../src/resp/reply-reader.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";

test("a command fails if its user can no longer authenticate", async () => {
  const lab = new Lab();
  onTestFinished(() => lab.close());
  const server = await KvorumServer.start(lab);
  const admin = await server.connect();
  await admin.send("ACL", "SETUSER", "ann", "on", ">pw", "+@all");
  const address = { host: "127.0.0.1", port: server.port, user: "", password: "", tls: null };
  const session = new CliSession({ ...address, database: 0, protocol: 2 });
  onTestFinished(() => session.close());
  const run = async (line: string): Promise<string> =>
    textOf(await session.run(line.split(" ").map((word) => Buffer.from(word))));
  expect(await run("AUTH ann pw")).toBe("OK");
  await admin.send("ACL", "SETUSER", "ann", "off");
  await expect.poll(() => session.prompt, { timeout: 20_000 }).toBe("not connected> ");
  await expect(run("ACL WHOAMI")).rejects.toMatchObject({ code: "LOGIN_FAILED" });
  await admin.send("ACL", "SETUSER", "ann", "on");
  expect(await run("AUTH ann pw")).toBe("OK");
});

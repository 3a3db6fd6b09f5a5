// Tests how the HTTP API responds to clients without credentials or permissions, and how access
// ends after a logout or an ACL change.
import { setImmediate as turn, setTimeout as pause } from "node:timers/promises";
import { afterEach, expect, test } from "vitest";
import type { HttpRoute } from "./route.ts";
import { allRoutes } from "./routes/all-routes.ts";
import { basicAuth, HttpTester } from "./testing/http-tester.ts";

const open: HttpTester[] = [];
afterEach(async () => {
  for (const tester of open.splice(0)) await tester.close();
});

async function start(password = ""): Promise<HttpTester> {
  const tester = await HttpTester.start({ password });
  open.push(tester);
  return tester;
}

/** Sends an endpoint's example request. Resolves with the status and any error code. */
async function responseTo(
  tester: HttpTester,
  { method, example }: HttpRoute,
  headers: Record<string, string>,
): Promise<string> {
  const path = /\$URL([^"' ]*)/.exec(example)![1]!;
  const body = /(?:-d|--data-binary) '([^']*)'/.exec(example)?.[1];
  const answer = await tester.request(path, { method, headers, ...(body && { body }) });
  if (answer.ok) {
    await answer.body?.cancel();
    return `${answer.status}`;
  }
  return `${answer.status} ${((await answer.json()) as { code: string }).code}`;
}

async function responsesOf(
  password: string,
  prepare: (tester: HttpTester) => Promise<Record<string, string>>,
): Promise<string[]> {
  const tester = await start(password);
  // Advance the clock, because responses to failed logins are delayed.
  tester.msPerIteration = 1;
  const headers = await prepare(tester);
  const answers: string[] = [];
  for (const route of allRoutes) answers.push(await responseTo(tester, route, headers));
  return answers;
}

// To update the table after reviewing the differences, run this file with -u.
test("each endpoint responds to unauthorized clients as recorded", async () => {
  const columns = {
    "before the log is read": await responsesOf("", async ({ tester }) => {
      tester.backend.systemIndex = -1;
      return {};
    }),
    "without a login": await responsesOf("other", async () => ({})),
    "without a right": await responsesOf("", async (tester) => {
      await tester.setUser("nobody", "on", ">pw");
      return basicAuth("nobody", "pw");
    }),
  };
  const line = (name: string, cells: readonly string[]): string =>
    `${name.padEnd(38)}${cells.map((cell) => cell.padEnd(24)).join("")}`.trimEnd();
  const rows = allRoutes.map(({ method, path }, at) =>
    line(
      `${method} ${path}`,
      Object.values(columns).map((all) => all[at]!),
    ),
  );
  const head = line("endpoint", Object.keys(columns));
  await expect(`${[head, ...rows].join("\n")}\n`).toMatchFileSnapshot(
    "testing/answers-to-strangers.txt",
  );
});

test("a failed login is delayed without delaying a successful one", async () => {
  const tester = await start();
  await tester.setUser("ann", "on", ">pw", "+ping");
  const who = async (password: string): Promise<Response> =>
    tester.request("/v1/login", {
      headers: { ...basicAuth("ann", password), connection: "close" },
    });
  const wrong = who("wrong");
  expect((await who("pw")).status).toBe(200);
  expect(await Promise.race([wrong, tester.runUntil(pause(50, "nothing yet"))])).toBe(
    "nothing yet",
  );
  // On a busy host the request may arrive only now, so advance the clock until it is answered.
  tester.msPerIteration = 1;
  expect((await wrong).status).toBe(401);
});

test.each([
  ["the permission", ["-cluster"]],
  ["the password", ["resetpass", ">new"]],
  ["the enabled flag", ["off"]],
])("an event stream ends when its user loses %s", async (_, rules) => {
  const tester = await start();
  await tester.setUser("ann", "on", ">pw", "+cluster", "+select", "+hello");
  const answer = await tester.request("/v1/events", { headers: basicAuth("ann", "pw") });
  const reader = answer.body!.getReader();
  const next = async (): Promise<string> => {
    const { done, value } = await tester.runUntil(reader.read());
    return done ? "the end" : Buffer.from(value).toString().slice(0, 12);
  };
  expect(await next()).toBe("event: state");
  tester.tester.advance(1_000);
  expect(await next()).toBe("event: state");
  await tester.setUser("ann", ...rules);
  const last = next();
  tester.tester.advance(1_000);
  // After a password change, the old password is checked again and fails with a delay.
  for (let ms = 0; ms < 2_000; ms += 100) {
    await tester.runUntil(turn());
    tester.tester.advance(100);
  }
  expect(await last).toBe("the end");
});

test("revoked tokens use little storage and stay revoked", async () => {
  const tester = await start("secret");
  const tokens: string[] = [];
  for (let login = 0; login < 40; login++) {
    const answer = await tester.request("/v1/login", {
      method: "POST",
      body: JSON.stringify({ password: "secret" }),
    });
    tokens.push(((await answer.json()) as { token: string }).token);
    tester.tester.advance(1);
  }
  const statuses = async (): Promise<Set<number>> => {
    const answers: number[] = [];
    for (const token of tokens) {
      const headers = { authorization: `Bearer ${token}` };
      answers.push((await tester.request("/v1/login", { headers })).status);
    }
    return new Set(answers);
  };
  expect(await statuses()).toEqual(new Set([200]));
  for (const token of tokens) {
    const headers = { authorization: `Bearer ${token}` };
    expect((await tester.request("/v1/login", { method: "DELETE", headers })).status).toBe(204);
  }
  expect(await statuses()).toEqual(new Set([401]));
  const ended = tester.tester.server.systemData.entries("ended-logins:");
  expect(ended.length).toBe(1);
  expect(ended[0]![1].length).toBeLessThan(2_000);
});

test("a login works locally without a leader, and is replicated once there is one", async () => {
  const { tester, ...http } = await start("secret");
  const failing = setInterval(() => {
    for (const operation of tester.backend.open.splice(0)) operation.fail("CLUSTERDOWN no leader");
    tester.settle();
  }, 1);
  const url = `http://127.0.0.1:${http.port}/v1/login`;
  const logIn = async (): Promise<Record<string, string>> => {
    const answer = await fetch(url, { method: "POST", body: '{"password": "secret"}' });
    const { token } = (await answer.json()) as { token: string };
    return { authorization: `Bearer ${token}` };
  };
  expect((await fetch(url, { headers: await logIn() })).status).toBe(200);
  clearInterval(failing);
  expect(tester.server.systemData.entries("login-key:")).toEqual([]);
  await open[0]!.runUntil(logIn());
  expect(tester.server.systemData.entries("login-key:").length).toBe(1);
});

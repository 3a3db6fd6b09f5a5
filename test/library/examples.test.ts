// Runs the programs in examples/ as a user would.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab, repository } from "../support/lab.ts";
import { outputOf } from "../support/output-of.ts";

const examples = join(repository, "examples");
const outputs: Readonly<Record<string, string>> = {
  "cache.mjs": '5 times "the report", computed 1 time(s)\n',
  "changes-cache.mjs": "price of apples: 3\nprice of apples: 4\nprice of apples: deleted\n",
  "changes-outbox.mjs": "sent outbox:1: thank you, ann\nsent outbox:2: thank you, ben\n0 left\n",
  "changes-search.mjs": "in berlin: user:1\nin berlin: user:2\n",
  "jobs.mjs":
    "to ann, at attempt 1\nto ben, at attempt 1\nto eve, at attempt 2\n" +
    "failed to send to nobody after 3 attempts: no such address\n",
  "leader-election.mjs":
    "ann leads: true\nben leads: true\nann's stale write is accepted: false\n" +
    "the report is by ben\n",
  "leaderboard.mjs": "ben: 145\neve: 130\nann: 120\nann is number 3\n",
  "orders.mjs": "2 of 3 orders are saved\n2 shipping jobs are waiting\n",
  "rate-limit.mjs": "5 of 8 requests pass\n",
  "search.mjs":
    "Hiking [boots], Rain [boots] (Alp: 1, Drip: 1)\n[Umbrella] (Drip: 1)\n" +
    "[Rain] boots, Umbrella (Drip: 2)\n",
  "stock.mjs": "2 of 3 orders are filled\n1 left\n",
};

let lab: Lab;
let url: string;

beforeAll(async () => {
  lab = new Lab();
  const server = await KvorumServer.start(lab);
  url = `kvorum://127.0.0.1:${server.port}`;
  const client = await server.connect();
  await client.call("CONFIG", "SET", "changefeed-retention", "64mb");
  client.close();
});

afterAll(async () => {
  await lab.close();
});

test.each(Object.entries(outputs))("%s", async (file, output) => {
  const stdout = await outputOf(process.execPath, [join(examples, file), url]);
  expect(stdout).toBe(output);
});

test("sessions.mjs: a session survives a restart of the web server", async () => {
  const start = async (): Promise<{ address: string; stop: () => Promise<unknown> }> => {
    const args = [join(examples, "sessions.mjs"), url];
    const program = lab.start(process.execPath, args, { PORT: "0" });
    const [, address] = await program.waitFor(/open (http\S+)/);
    return { address: address!, stop: () => program.terminate() };
  };
  const first = await start();
  const answer = await fetch(first.address);
  expect(await answer.text()).toBe("visit 1\n");
  const cookie = answer.headers.get("set-cookie")!.split(";")[0]!;
  await first.stop();
  const second = await start();
  const again = await fetch(second.address, { headers: { cookie } });
  expect(await again.text()).toBe("visit 2\n");
  await second.stop();
});

/** These examples need third-party packages. test/clients/matrix.test.ts runs them. */
const TESTED_ELSEWHERE = ["chat.mjs", "queue.mjs"];

test("every example is covered", () => {
  const files = readdirSync(examples).filter((name) => name.endsWith(".mjs"));
  expect(files.toSorted()).toEqual(
    [...Object.keys(outputs), ...TESTED_ELSEWHERE, "sessions.mjs"].toSorted(),
  );
});

// Tests `connect` on a cluster whose leaders fail. Acknowledged writes must survive, and no write
// may be applied twice.
import { afterAll, beforeAll, expect, test } from "vitest";
import { connect, type Database, DbError } from "../../src/index.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { Lab } from "../support/lab.ts";

const WRITERS = 4;
const ROUNDS = 60;

const lab = new Lab();
let cluster: ProcessCluster;
let db: Database;

beforeAll(async () => {
  cluster = await ProcessCluster.start(lab);
  const leader = await cluster.leader();
  // List the leader first, so that the client's connection is the one that breaks.
  const ports = [0, 1, 2].map((at) => cluster.nodes[(leader + at) % 3]!.port);
  db = await connect(`kvorum://${ports.map((port) => `127.0.0.1:${port}`).join(",")}`);
});
afterAll(async () => {
  await db.close();
  await lab.close();
});

test("fails over from a frozen node", async () => {
  const first = cluster.nodes[0]!;
  const [other, third] = [cluster.nodes[1]!, cluster.nodes[2]!];
  const ports = [first.port, other.port, third.port];
  const url = `kvorum://${ports.map((port) => `127.0.0.1:${port}`).join(",")}`;
  const client = await connect(url);
  await client.set("standing", "still");
  first.program.signal("SIGSTOP");
  try {
    expect(await client.get("standing")).toBe("still");
    const late = await connect(url);
    expect(await late.get("standing")).toBe("still");
    await late.close();
    await client.close();
  } finally {
    first.program.signal("SIGCONT");
  }
  await cluster.leader();
});

test("a graceful shutdown of a node fails no write", async () => {
  const place = await cluster.leader();
  const port = cluster.nodes[place]!.port;
  const other = cluster.nodes[(place + 1) % 3]!.port;
  const client = await connect(`kvorum://127.0.0.1:${port},127.0.0.1:${other}`);
  const stop = new AbortController();
  let done = 0;
  const write = async (): Promise<void> => {
    while (!stop.signal.aborted) {
      await client.incr("in order");
      done++;
    }
  };
  const writers = Array.from({ length: 8 }, write);
  await expect.poll(() => done).toBeGreaterThan(100);
  await cluster.nodes[place]!.program.terminate();
  stop.abort();
  await Promise.all(writers);
  expect(await client.get("in order")).toBe(`${done}`);
  await client.close();
  await cluster.restart(place);
});

/**
 * Retries a plain write whose outcome is uncertain because its connection broke. It is safe to
 * apply this write twice.
 */
async function setWithRetry(key: string, value: number): Promise<void> {
  try {
    await db.set(key, value);
  } catch (error) {
    if (!(error instanceof DbError) || error.code !== "UNCERTAIN") throw error;
    await setWithRetry(key, value);
  }
}

test("transactions, idempotent writes and plain writes survive a leader crash", async () => {
  let done = 0;
  let isDead = false;
  const write = async (writer: number): Promise<void> => {
    for (let round = 0; round < ROUNDS; round++) {
      await db.transaction(
        async (tx) => tx.set("transactions", Number(await tx.get("transactions")) + 1),
        { once: true, attempts: 1000 },
      );
      await db.once(`${writer}:${round}`, "INCR", "tokens");
      await setWithRetry(`plain:${writer}:${round}`, round);
      done++;
      if (done < (WRITERS * ROUNDS) / 3 || isDead) continue;
      isDead = true;
      await cluster.kill(await cluster.leader());
    }
  };
  await Promise.all(Array.from({ length: WRITERS }, (_, writer) => write(writer)));
  expect(isDead).toBe(true);
  const total = WRITERS * ROUNDS;
  expect(await db.mget(["transactions", "tokens"])).toEqual([`${total}`, `${total}`]);
  let plain = 0;
  for await (const key of db.scan({ prefix: "plain:" })) if (key !== "") plain++;
  expect(plain).toBe(total);
});

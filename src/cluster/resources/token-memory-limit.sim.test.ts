// Tests that the memory for idempotency tokens and their replies is limited, and never causes
// eviction.
import { afterEach, beforeEach, expect, test } from "vitest";
import { changeLimits, limits } from "../../base/limits/limits.ts";
import { STAMP_BYTES } from "../../commands/internal/once.ts";
import { encodeStep } from "../../commands/testing/command-tester.ts";
import { evictionDefaults } from "../../replica/expiry/eviction-policy.ts";
import { SimCluster } from "../testing/sim-cluster.ts";

const NODES = [1, 2, 3];
/**
 * The bytes of this length are printable, which is needed because commands are passed as text here.
 */
const VALUE = "x".repeat(0x4040);
const MAX_MEMORY_BYTES = 2_000_000;

let cluster: SimCluster;
beforeEach(async () => {
  cluster = new SimCluster(7);
  await cluster.form(3, 3);
});
afterEach(() => changeLimits({}));

/** Runs a write with a token, whose reply is the previous value of the key. */
function once(node: number, token: string, owner = "a"): Promise<string> {
  const step = Buffer.from(encodeStep(["set", "key", VALUE, "get"])).toString("latin1");
  return cluster.run(
    node,
    "kvorum.stamped-once",
    token,
    `${owner.repeat(STAMP_BYTES - 1)}\u0002`,
    step,
  );
}

const nobody = (): Uint8Array => new Uint8Array(8);
const systemOf = (node: number) => cluster.machine(node).node!.node.system;
const follower = (): number => NODES.find((node) => node !== cluster.leader())!;

test("evicts no keys when stored replies exceed maxmemory", async () => {
  const settings = { maxMemoryBytes: MAX_MEMORY_BYTES, ...evictionDefaults };
  for (const node of NODES) {
    systemOf(node).memory.configure({ ...settings, maxMemoryPolicy: "allkeys-lru" });
  }
  for (let key = 0; key < 40; key++) await cluster.run(1, "set", `k${key}`, VALUE);
  const before = systemOf(1).memory.dataBytes;
  for (let token = 0; token < 150; token++) {
    expect(await once(1, `token-${token}`)).not.toMatch(/^-/);
  }
  await cluster.untilConverged();
  for (const node of NODES) {
    const { memory, replica } = systemOf(node);
    const { tokenBytes } = replica.keyspace.stats();
    expect(tokenBytes).toBeGreaterThan(MAX_MEMORY_BYTES);
    // Allow for the key that this test writes, and for hash tables.
    expect(memory.dataBytes - before).toBeLessThan(VALUE.length + 200_000);
    expect(memory.rejectsWrites()).toBe(false);
  }
  expect(await cluster.run(2, "dbsize")).toBe(":41\r\n");
});

test("above the limit, rejects new tokens but serves known tokens and other writes", async () => {
  const node = follower();
  expect(await once(node, "first")).toBe("$-1\r\n");
  changeLimits({ tokenBytesMax: 10 * VALUE.length });
  let count = 0;
  let reply = "";
  while (!reply.startsWith("-") && count < 100) {
    // Alternate between two users, because one user may not use the whole limit.
    reply = await once(node, `token-${count++}`, "ab"[count % 2]);
  }
  expect(reply).toMatch(/^-OOM .* after 15 minutes\. Retry later/);
  expect(count).toBe(11);
  expect(await once(node, "first")).toBe("$-1\r\n");
  expect(await cluster.run(node, "set", "other", "1")).toBe("+OK\r\n");
  const { tokens } = cluster.machine(cluster.leader()).node!.node;
  expect(tokens.rejectionOf(Buffer.from("new"), nobody)).toMatch(/^OOM /);
  expect(tokens.rejectionOf(Buffer.from("first"), nobody)).toBeNull();
  // After the tokens expire, their accounted memory returns to 0.
  const { keyspace } = systemOf(node).replica;
  await cluster.until("nothing is kept", () => keyspace.stats().tokenBytes === 0, 20 * 60_000);
  expect(await once(node, "later")).toMatch(/^\$/);
});

test("reserves a quarter of the limit for other users", async () => {
  const of = (owner: string) => (): Uint8Array => Buffer.alloc(8, owner);
  const { tokens } = cluster.machine(1).node!.node;
  for (let token = 0; token < 9; token++) await once(1, `token-${token}`);
  const refusals = (): (string | null)[] =>
    ["a", "b"].map((owner) => tokens.rejectionOf(Buffer.from("new"), of(owner)));
  expect(refusals()).toEqual([null, null]);
  changeLimits({ tokenBytesMax: 10 * VALUE.length });
  expect(refusals()).toEqual([expect.stringMatching(/^OOM per-user memory limit/), null]);
  expect(tokens.rejectionOf(Buffer.from("token-1"), of("a"))).toBeNull();
});

test("limits tokens to a fraction of maxmemory if that is set", async () => {
  changeLimits({ tokenBytesMin: 3 * VALUE.length });
  const { memory } = systemOf(1);
  for (let token = 0; token < 5; token++) await once(1, `token-${token}`);
  const { tokens } = cluster.machine(1).node!.node;
  expect(tokens.rejectionOf(Buffer.from("new"), nobody)).toBeNull();
  memory.configure({ maxMemoryBytes: 100_000, ...evictionDefaults });
  expect(tokens.rejectionOf(Buffer.from("new"), nobody)).toMatch(/^OOM /);
  memory.configure({ maxMemoryBytes: 100 * VALUE.length, ...evictionDefaults });
  expect(tokens.rejectionOf(Buffer.from("new"), nobody)).toBeNull();
  expect(limits.tokenBytesMax).toBeGreaterThan(100 * VALUE.length);
});

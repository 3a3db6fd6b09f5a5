// Tests KV.SHARD: its replies, the requests that it passes to the node, and its errors.
import { beforeEach, expect, test } from "vitest";
import { argsOf } from "../../resp/args-builder.ts";
import { AclUser } from "../features/acl/user.ts";
import { FakeSharding } from "../testing/fake-sharding.ts";
import { ServerTester } from "../testing/server-tester.ts";

let tester: ServerTester;
let sharding: FakeSharding;

beforeEach(async () => {
  tester = await ServerTester.start();
  sharding = new FakeSharding();
  tester.node.sharding = sharding;
});

async function ask(line: string): Promise<string> {
  const client = tester.connect();
  client.command(...line.split(" "));
  // A change completes in a later event loop iteration.
  await new Promise((resolve) => {
    setImmediate(resolve);
  });
  tester.settle();
  return client.replies();
}

test("LIST reports the contents and pending migrations of each shard", async () => {
  const [first] = sharding.now.shards;
  const slots = [
    [0, 99],
    [200, 200],
  ] as const;
  const shard = { ...first!, slots, slotCount: 101, comingSlots: 7, largeSlots: [5, 6] };
  sharding.now = { ...sharding.now, movesFromMs: 1_700_000_000_000, copies: 5, shards: [shard] };
  expect(await ask("KV.SHARD LIST")).toBe(
    "*8 $10 moves-from :1700000000000 $6 copies :5 $7 drained *0 $6 shards *1 " +
      "*24 $2 id :1 $6 leader :1 $6 voters *1 :1 " +
      "$5 slots $8 0-99 200 $10 slot-count :101 $4 keys :3 $5 bytes :300 $12 coming-slots :7 " +
      "$11 going-slots :0 $11 large-slots *2 :5 :6 $6 leaves :0 $14 splitting-from :0",
  );
});

test.each([
  { line: "ADD", wish: { kind: "add", count: 1 } },
  { line: "ADD 3 DRYRUN", wish: { kind: "add", count: 3, isTrial: true } },
  { line: "SPLIT 1", wish: { kind: "split", id: 1, parts: 2 } },
  { line: "SPLIT 2 PARTS 4 DRYRUN", wish: { kind: "split", id: 2, parts: 4, isTrial: true } },
  { line: "SPLIT 2 SLOTS 0-99", wish: { kind: "split", id: 2, slots: [[0, 99]] } },
  { line: "REMOVE 2", wish: { kind: "remove", id: 2 } },
  {
    line: "SPREAD 4 COPIES 1 DRYRUN",
    wish: { kind: "spread", count: 4, copies: 1, isTrial: true },
  },
  { line: "COPIES 5 DRYRUN", wish: { kind: "copies", copies: 5, isTrial: true } },
  { line: "COPIES all DRYRUN", wish: { kind: "copies", copies: Infinity, isTrial: true } },
  { line: "SPREAD 4 dryrun", wish: { kind: "spread", count: 4, isTrial: true } },
  {
    line: "MOVE 2 0-99 16383",
    wish: {
      kind: "move",
      id: 2,
      slots: [
        [0, 99],
        [16383, 16383],
      ],
    },
  },
])("$line is passed to the node and replies with its effect", async ({ line, wish }) => {
  expect(await ask(`KV.SHARD ${line}`)).toBe("$15 4 shards in all");
  expect(sharding.requests).toEqual([{ isTrial: false, ...wish }]);
});

test.each([
  { line: "ADD 0", error: "ERR the number of shards must be from 1 to 1024" },
  { line: "SPREAD 1025", error: "ERR the number of shards must be from 1 to 1024" },
  { line: "SPREAD x", error: "ERR the number of shards must be from 1 to 1024" },
  { line: "SPREAD DRYRUN", error: "ERR syntax error" },
  { line: "SPREAD 2 3", error: "ERR syntax error" },
  { line: "SPREAD 2 COPIES", error: "ERR syntax error" },
  { line: "SPREAD 2 COPIES 2", error: "ERR the replication factor must be 1, 3 or 5" },
  { line: "SPLIT 0", error: "ERR invalid shard ID" },
  { line: "SPLIT 1 3", error: "ERR syntax error" },
  { line: "SPLIT 1 SLOTS DRYRUN", error: "ERR syntax error" },
  { line: "SPLIT 1 PARTS 1", error: "ERR the number of parts must be from 2 to 1024" },
  { line: "SPLIT 1 SLOTS 7 x", error: "ERR invalid slot or slot range 'x'" },
  { line: "REMOVE first", error: "ERR invalid shard ID" },
  { line: "MOVE 2 DRYRUN", error: "ERR syntax error" },
  { line: "MOVE 2 99-0", error: "ERR invalid slot or slot range '99-0'" },
  { line: "MOVE 2 16384", error: "ERR invalid slot or slot range '16384'" },
])("rejects $line", async ({ line, error }) => {
  expect(await ask(`KV.SHARD ${line}`)).toContain(`-${error}`);
  expect(sharding.requests).toEqual([]);
});

test("returns a rejection by the cluster as the reply", async () => {
  sharding.rejection = "ERR there is no shard 9 that stays";
  expect(await ask("KV.SHARD REMOVE 9")).toBe("-ERR there is no shard 9 that stays");
});

test("a non-admin user can list shards but not change them", () => {
  const { server } = tester;
  const user = new AclUser("app", server.commands);
  for (const rule of ["on", "+@all", "-@dangerous"]) user.apply(rule);
  const refusals = ["LIST", "PLAN", "ADD"].map((word) =>
    server.users.permissionErrorFor(user, argsOf(["KV.SHARD", word])),
  );
  expect(refusals).toEqual([null, null, expect.stringContaining("NOPERM")]);
});

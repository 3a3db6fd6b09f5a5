// Compares random JSON commands with Kvrocks, which has them built in. Replies and documents must
// match. Kvorum follows the RedisJSON module, so these deviations of Kvrocks are avoided or
// normalized:
// - It sorts members by name, and so selects them in a different order. It writes 3.0 as 3.
// - Legacy paths get the same replies as `$` paths. Error messages differ.
// - Most commands do not fail on a missing key. JSON.SET creates the key and intermediate objects
//   for any path, and has no NX or XX. JSON.MERGE with null removes the value at the path.
// - JSON.DEL keeps an emptied root. An index before the start of an array selects nothing.
// - JSON.ARRINDEX on an empty array crashes the process.
// - With `..` or unions, it modifies nested or duplicate matches in a different order.
import { afterAll, expect, test } from "vitest";
import { Children } from "../../bench/servers/children.ts";
import { kvrocks } from "../../bench/servers/kvrocks.ts";
import { changeLimits } from "../../src/base/limits/limits.ts";
import { CommandTester } from "../../src/commands/testing/command-tester.ts";
import { ErrorText, SimpleText } from "../../src/commands/testing/reply-recorder.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { newerPeer } from "../support/redis-server.ts";
import { plain } from "../support/reply.ts";
import { RespConnection } from "../support/resp-connection.ts";
import { counts } from "../support/scale.ts";

const COMMANDS = counts.differentialJsonCommands;
const program = newerPeer("kvrocks");
const BATCH = 250;
const NAMES = ["a", "b", "c", "d"];
const random = new SimRandom(7);
const pick = <Item>(items: readonly Item[]): Item => items[random.between(0, items.length - 1)]!;
const small = (): string => String(random.between(-3, 4));

afterAll(() => changeLimits({}));

function value(depth: number): unknown {
  if (depth === 0 || random.chance(0.3))
    return pick([0, 1, 7, 2.5, "", "x", "y z", true, false, null]);
  if (random.chance(0.5))
    return Array.from({ length: random.between(0, 6) }, () => value(depth - 1));
  const names = NAMES.filter(() => random.chance(0.7));
  return Object.fromEntries(names.map((name) => [name, value(depth - 1)]));
}

const json = (depth = 2): string => JSON.stringify(value(depth));
const object = (): string =>
  JSON.stringify(Object.fromEntries(NAMES.map((name) => [name, value(3)])));

function path(): string {
  const step = (): string =>
    pick([
      `.${pick(NAMES)}`,
      `["${pick(NAMES)}"]`,
      `[${random.between(-1, 4)}]`,
      "[*]",
      ".*",
      `[${small()}:${small()}]`,
      `[?(@.${pick(NAMES)} == ${pick(["1", '"x"', "true"])})]`,
    ]);
  const first = pick([".*", `.${pick(NAMES)}`]);
  return `$${first}${Array.from({ length: random.between(0, 2) }, step).join("")}`;
}

const readPath = (): string => (random.chance(0.2) ? `$..${pick(NAMES)}` : path());

const GENERATORS: readonly (() => string[])[] = [
  () => ["SET", "$", object()],
  () => ["SET", `$.${pick(NAMES)}`, json(3)],
  () => ["SET", "$.*", json(3)],
  () => ["MSET", `$.${pick(NAMES)}`, json(3)],
  () => ["MERGE", "$", object()],
  () => [pick(["DEL", "FORGET", "CLEAR", "TOGGLE"]), path()],
  () => [pick(["GET", "MGET", "TYPE", "STRLEN", "ARRLEN", "OBJLEN", "OBJKEYS"]), readPath()],
  () => [pick(["GET", "MGET", "TYPE", "STRLEN", "ARRLEN", "OBJLEN", "OBJKEYS"]), readPath()],
  () => [pick(["NUMINCRBY", "NUMMULTBY"]), path(), small()],
  () => ["STRAPPEND", path(), '"s"'],
  () => ["ARRAPPEND", path(), json(), json()],
  () => ["ARRINSERT", path(), "0", json(), json()],
  () => ["ARRINDEX", readPath(), pick(["true", '"x"', "null"])],
  () => ["ARRPOP", path(), small()],
  () => ["ARRTRIM", path(), small(), small()],
];

/** Removes the known differences from a reply. Only the outermost array is sorted. */
function normalize(reply: unknown, isOutermost = true): unknown {
  if (reply instanceof ErrorText || reply instanceof Error) return "an error";
  if (reply instanceof SimpleText) return reply.simple;
  if (typeof reply === "string" && /^[[{]/.test(reply))
    return normalize(JSON.parse(reply), isOutermost);
  if (Array.isArray(reply)) {
    const items = reply.map((item) => normalize(item, false));
    return isOutermost ? items.map((item) => JSON.stringify(item)).toSorted() : items;
  }
  if (typeof reply !== "object" || reply === null) return reply;
  return Object.entries(reply)
    .map(([name, member]) => `${name}: ${JSON.stringify(normalize(member, false))}`)
    .toSorted();
}

function normalizeReply(name: string, reply: unknown): unknown {
  if (name === "MGET") return normalize((reply as unknown[])[0]);
  if (name !== "OBJKEYS") return normalize(reply);
  return normalize((reply as (string[] | null)[]).map((names) => names?.toSorted() ?? null));
}

/**
 * Runs one random command on both servers, starting from the same document. Returns the
 * differences.
 */
async function compare(tester: CommandTester, client: RespConnection): Promise<string[]> {
  const [name = "", ...words] = pick(GENERATORS)();
  const ask = (command: string, ...rest: string[]): unknown =>
    tester.run(`json.${command}`, "k", ...rest);
  if (name === "ARRINDEX" && (ask("arrlen", words[0]!) as unknown[]).includes(0))
    return compare(tester, client);
  const [before, ours] = [ask("get") as string, ask(name, ...words)];
  if (name === "DEL" || name === "FORGET") ask("set", "$", "{}", "NX");
  const text = ask("get");
  const [, theirs, theirText] = await Promise.all([
    client.call("JSON.SET", "k", "$", before).then(plain),
    client.call(`JSON.${name}`, "k", ...words).then(plain),
    client.call("JSON.GET", "k").then(plain),
  ]);
  const got = JSON.stringify([normalizeReply(name, ours), normalize(text)]);
  if (got === JSON.stringify([normalizeReply(name, theirs), normalize(theirText)])) return [];
  const replies = JSON.stringify([ours, theirs]);
  return [
    `${name} ${words.join(" ")}: ${replies} on ${before}: ${String(text)} ${String(theirText)}`,
  ];
}

test.skipIf(program === null)(`matches Kvrocks on ${COMMANDS} random commands`, async () => {
  const children = new Children();
  const peer = { ...kvrocks, program: program! };
  try {
    const client = await RespConnection.open(
      await (await peer.start(children, { fsync: "no", cacheMb: 64 })).leaderPort(),
    );
    const tester = new CommandTester();
    tester.reply.protocol = 2;
    const differences: string[] = [];
    for (let count = 0; count < COMMANDS; count += BATCH) {
      changeLimits({ jsonPieceBytesMax: pick([4, 20, 60, 512]) });
      tester.run("json.set", "k", "$", object());
      const found = await Promise.all(Array.from({ length: BATCH }, () => compare(tester, client)));
      differences.push(...found.flat());
    }
    client.close();
    expect(differences.slice(0, 10)).toEqual([]);
  } finally {
    await children.close();
  }
});

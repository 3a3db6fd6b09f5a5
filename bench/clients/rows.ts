// The operations of the client benchmark, as a user of each library would write them.
import { hash, randomUUID } from "node:crypto";
import type { Redis } from "ioredis";
import type { RedisClientType } from "redis";
import type { Database } from "../../src/index.ts";

export type Operation = () => unknown;
/** Prepares an operation on one key. The functions that it adds to `endings` run after the turn. */
export type Form<Client> = (
  client: Client,
  key: string,
  endings: Operation[],
) => Operation | Promise<Operation>;

export interface LibraryRow {
  readonly name: string;
  /** The command that creates the data, without its key. */
  readonly setup?: readonly [name: string, ...args: string[]];
  /** Whether all callers use the same key. */
  readonly isHot?: boolean;
  readonly kvorum: Form<Database>;
}

export interface Row extends LibraryRow {
  /** Whether the rivals need a connection for each caller. */
  readonly watches?: boolean;
  readonly nodeRedis: Form<RedisClientType>;
  readonly ioredis: Form<Redis>;
}

const SCRIPT = "return redis.call('INCRBY', KEYS[1], ARGV[1])";
/** The rivals call the script by its digest, so the server must have it. */
export const LOAD_SCRIPT: readonly string[] = ["SCRIPT", "LOAD", SCRIPT];
const DIGEST = hash("sha1", SCRIPT);

function row(
  name: string,
  more: Partial<Row>,
  kvorum: Row["kvorum"],
  nodeRedis: Row["nodeRedis"],
  ioredis: Row["ioredis"],
): Row {
  return { name, ...more, kvorum, nodeRedis, ioredis };
}

function stringRows(size: string, value: string, isHot = false): Row[] {
  const get: Form<{ get(key: string): Promise<unknown> }> = (db, key) => () => db.get(key);
  const set: Form<{ set(key: string, value: string): Promise<unknown> }> = (db, key) => () =>
    db.set(key, value);
  return [
    row(`get, ${size}`, { setup: ["SET", value], isHot }, get, get, get),
    row(`set, ${size}`, { isHot }, set, set, set),
  ];
}

function collectionRows(count: number): Row[] {
  const items = Array.from({ length: count }, (_, at) => `member:${at * 7919}`);
  const fields = Object.fromEntries(items.map((item) => [item, `the value of ${item}`]));
  const words = Object.entries(fields).flat();
  const scores = Object.fromEntries(items.map((item, at) => [item, at]));
  const members = items.map((value, score) => ({ value, score }));
  const scored = items.flatMap((item, at) => [String(at), item]);
  const fill = "for i = 1, ARGV[1] do redis.call('XADD', KEYS[1], '*', 'a', i, 'b', 'text') end";
  return [
    row(
      `hash set, ${count}`,
      {},
      (db, key) => () => db.hash(key).set(fields),
      (db, key) => () => db.hSet(key, fields),
      (db, key) => () => db.hset(key, fields),
    ),
    row(
      `hash read, ${count}`,
      { setup: ["HSET", ...words] },
      (db, key) => () => db.hash(key).toObject(),
      (db, key) => () => db.hGetAll(key),
      (db, key) => () => db.hgetall(key),
    ),
    row(
      `list range, ${count}`,
      { setup: ["RPUSH", ...items] },
      (db, key) => () => db.list(key).range(),
      (db, key) => () => db.lRange(key, 0, -1),
      (db, key) => () => db.lrange(key, 0, -1),
    ),
    row(
      `set add, ${count}`,
      {},
      (db, key) => () => db.members(key).add(...items),
      (db, key) => () => db.sAdd(key, items),
      (db, key) => () => db.sadd(key, items),
    ),
    row(
      `set read, ${count}`,
      { setup: ["SADD", ...items] },
      (db, key) => () => db.members(key).all(),
      (db, key) => () => db.sMembers(key),
      (db, key) => () => db.smembers(key),
    ),
    row(
      `sorted set add, ${count}`,
      {},
      (db, key) => () => db.sortedSet(key).add(scores),
      (db, key) => () => db.zAdd(key, members),
      (db, key) => () => db.zadd(key, ...scored),
    ),
    row(
      `sorted set top, ${count}`,
      { setup: ["ZADD", ...scored] },
      (db, key) => () => db.sortedSet(key).top(count),
      (db, key) => () => db.zRangeWithScores(key, 0, count - 1, { REV: true }),
      (db, key) => () => db.zrevrange(key, 0, count - 1, "WITHSCORES"),
    ),
    row(
      `stream range, ${count}`,
      { setup: ["EVAL", fill, String(count)] },
      (db, key) => () => db.stream(key).range(),
      (db, key) => () => db.xRange(key, "-", "+"),
      (db, key) => () => db.xrange(key, "-", "+"),
    ),
  ];
}

/** Creates the form of an operation on 100 keys. */
function onKeys<Client>(run: (db: Client, keys: string[]) => Promise<unknown>): Form<Client> {
  return (db, key) => {
    const keys = Array.from({ length: 100 }, (_, at) => `${key}:${at}`);
    return () => run(db, keys);
  };
}

/** Creates a row whose rivals have no method of their own, and so send plain commands. */
function rawRow(
  name: string,
  more: Partial<Row>,
  kvorum: Row["kvorum"],
  run: (send: (...words: string[]) => Promise<unknown>, key: string) => Promise<unknown>,
): Row {
  return row(
    name,
    more,
    kvorum,
    (db, key) => () => run((...words) => db.sendCommand(words), key),
    (db, key) => () => run((command, ...args) => db.call(command, args), key),
  );
}

/** About 1 KB of JSON. */
export const DOCUMENT: Readonly<Record<string, unknown>> = {
  name: "Ann Example",
  visits: 0,
  orders: Array.from({ length: 13 }, (_, at) => ({
    id: 1000 + at,
    title: `Article number ${at}`,
    price: at + 0.5,
    tags: ["new", "sale"],
  })),
};
const WITH_DOCUMENT = { setup: ["JSON.SET", "$", JSON.stringify(DOCUMENT)] } as const;
const parse = (text: unknown): unknown => JSON.parse(text as string);

const HANDLE_ROWS: readonly Row[] = [
  rawRow(
    "JSON set, 1 KB",
    {},
    (db, key) => () => db.json(key).set(DOCUMENT),
    (send, key) => send("JSON.SET", key, "$", JSON.stringify(DOCUMENT)),
  ),
  rawRow(
    "JSON get, 1 KB",
    WITH_DOCUMENT,
    (db, key) => () => db.json(key).get(),
    (send, key) => send("JSON.GET", key, "$").then(parse),
  ),
  rawRow(
    "JSON path incr",
    WITH_DOCUMENT,
    (db, key) => () => db.json(key).at("visits").incr(),
    (send, key) => send("JSON.NUMINCRBY", key, "$.visits", "1").then(parse),
  ),
  rawRow(
    "lock and release",
    {},
    (db, key) => () => db.lock(key).then((lock) => lock.release()),
    async (send, key) => {
      const [lock, owner] = [`lock:{${key}}`, randomUUID()];
      await send("KV.LOCK", lock, owner, "10000", "COUNTER", `${lock}:fence`);
      await send("KV.UNLOCK", lock, owner);
    },
  ),
  rawRow(
    "rate limit",
    {},
    (db, key) => () => db.limit(key, { count: 1e6, perMs: 1e6 }),
    (send, key) => send("CL.THROTTLE", key, "999999", "1000000", "1000000", "1", "MS"),
  ),
  rawRow(
    "queue add",
    {},
    (db, key) => {
      const queue = db.queue(key);
      return () => queue.add(ENTRY);
    },
    (send, key) => send("XADD", key, "*", "data", JSON.stringify(ENTRY)),
  ),
  rawRow(
    "publish",
    {},
    (db, key) => () => db.publish(key, "news"),
    (send, key) => send("PUBLISH", key, "news"),
  ),
];

const incr: Form<{ incr(key: string): Promise<unknown> }> = (db, key) => () => db.incr(key);
const ENTRY = { sensor: "north", value: "21.5" };

export const ROWS: readonly Row[] = [
  ...stringRows("100 B", "x".repeat(100)),
  ...stringRows("100 B, one key", "x".repeat(100), true),
  ...stringRows("100 KB", "x".repeat(100_000)),
  ...collectionRows(10),
  ...collectionRows(1000),
  ...HANDLE_ROWS,
  row("incr", {}, incr, incr, incr),
  row(
    "list push and pop",
    {},
    (db, key) => () =>
      db
        .list(key)
        .push("job")
        .then(() => db.list(key).pop()),
    (db, key) => () => db.rPush(key, "job").then(() => db.rPop(key)),
    (db, key) => () => db.rpush(key, "job").then(() => db.rpop(key)),
  ),
  row(
    "stream append",
    {},
    (db, key) => () => db.stream(key).append(ENTRY),
    (db, key) => () => db.xAdd(key, "*", ENTRY),
    (db, key) => () => db.xadd(key, "*", "sensor", ENTRY.sensor, "value", ENTRY.value),
  ),
  row(
    "mget, 100",
    {
      setup: ["EVAL", "for i = 0, 99 do redis.call('SET', KEYS[1] .. ':' .. i, ARGV[1]) end", "v"],
    },
    onKeys((db, keys) => db.mget(keys)),
    onKeys((db, keys) => db.mGet(keys)),
    onKeys((db, keys) => db.mget(keys)),
  ),
  row(
    "batch, 100",
    {},
    onKeys((db, keys) => db.batch(keys.map((key) => ["INCR", key]))),
    onKeys((db, keys) =>
      keys.reduce((all, key) => all.incr(key) as never, db.multi()).execAsPipeline(),
    ),
    onKeys((db, keys) => keys.reduce((all, key) => all.incr(key), db.pipeline()).exec()),
  ),
  row(
    "atomic batch, 2",
    {},
    (db, key) => () =>
      db.batch(
        [
          ["INCR", key],
          ["GET", key],
        ],
        { atomic: true },
      ),
    (db, key) => () => db.multi().incr(key).get(key).exec(),
    (db, key) => () => db.multi().incr(key).get(key).exec(),
  ),
  row(
    "transaction with a read",
    { watches: true },
    (db, key) => () => db.transaction(async (tx) => tx.set(key, Number(await tx.get(key)) + 1)),
    (db, key) => async () => {
      const [, value] = await Promise.all([db.watch(key), db.get(key)]);
      return db
        .multi()
        .set(key, Number(value) + 1)
        .exec();
    },
    (db, key) => async () => {
      const [, value] = await Promise.all([db.watch(key), db.get(key)]);
      return db
        .multi()
        .set(key, Number(value) + 1)
        .exec();
    },
  ),
  row(
    "script",
    {},
    (db, key) => {
      const script = db.script(SCRIPT);
      return () => script({ keys: [key], args: ["2"] });
    },
    (db, key) => () => db.evalSha(DIGEST, { keys: [key], arguments: ["2"] }),
    (db, key) => () => db.evalsha(DIGEST, 1, key, "2"),
  ),
];

// Finds every public method in the package's declarations, and calls it with an unknown option. A
// new method fails here until it is listed, and then until it rejects that option.
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { Store } from "express-session";
import { parseSync } from "oxc-parser";
import { afterAll, describe, expect, test } from "vitest";
import * as sessions from "../../src/adapters/express-session.ts";
import * as keyv from "../../src/adapters/keyv.ts";
import * as unstorage from "../../src/adapters/unstorage.ts";
import * as testing from "../../src/embedded/test-server/start.ts";
import * as library from "../../src/index.ts";

const ROOT = join(import.meta.dirname, "../..");
const UNKNOWN = { noSuchOption: 1 };
const nothing = (): void => {};
const VECTOR_INDEX = {
  on: "json",
  prefix: "p:",
  fields: { v: { type: "vector", dimensions: 1 } },
} as const;
const COLLECTIONS = {
  hash: ["k"],
  list: ["k"],
  members: ["k"],
  sortedSet: ["k"],
  stream: ["k"],
  json: ["k"],
};
const STRINGS = {
  get: ["k"],
  getBytes: ["k"],
  set: ["k", 1],
  del: ["k"],
  exists: ["k"],
  incr: ["k", 1],
  expire: ["k", 1],
  ttl: ["k"],
  mget: [["k"]],
  mset: [{ k: 1 }],
};

/** Valid arguments for each method. A method that is not listed takes none. */
const ARGUMENTS: Record<string, Record<string, unknown[]>> = {
  Database: {
    ...STRINGS,
    ...COLLECTIONS,
    ...{
      queue: ["q"],
      index: ["i", VECTOR_INDEX],
      command: ["GET", "k"],
      commandBytes: ["GET", "k"],
    },
    ...{
      once: ["t", "DEL", "k"],
      script: ["return 1"],
      batch: [[["PING"]]],
      transaction: [nothing],
    },
    ...{ prefix: ["p"], publish: ["c", "m"], subscribe: ["c"], watch: ["k"], watchBytes: ["k"] },
    ...{ limit: ["k", { count: 1, perMs: 1 }], lock: ["other"] },
  },
  EmbeddedDatabase: {
    getSync: ["k"],
    getBytesSync: ["k"],
    advance: [1],
    backup: ["never-written"],
  },
  CachedReads: { get: ["k"], getBytes: ["k"] },
  Transaction: {
    ...STRINGS,
    ...COLLECTIONS,
    queue: ["q"],
    read: [["k"], "GET", "k"],
    write: ["DEL", "k"],
  },
  HashMap: { get: ["f"], set: [{ f: 1 }], del: ["f"], has: ["f"], incr: ["f", 1] },
  List: { push: [1], unshift: [1], range: [0, 1] },
  Members: { add: [1], del: [1], has: [1] },
  SortedSet: {
    ...{ add: [{ m: 1 }], incr: ["m", 1], del: ["m"], score: ["m"], rank: ["m"] },
    ...{ rankFromLowest: ["m"], top: [1, 0], count: [{}], delRange: [{}] },
  },
  Stream: { append: [{ f: 1 }, 5], range: ["-", "+", 1], after: ["0"] },
  JsonDocument: { at: ["a"], select: [".a"], set: [1], merge: [{}], incr: [1], pop: [0] },
  Prefix: { expire: [1] },
  Queue: {
    ...{ add: [1], addAll: [[{ data: 1 }]], work: [nothing], list: ["failed"], get: ["1-0"] },
    ...{ progress: ["1-0"], remove: ["1-0"], retryFailed: ["all"], removeFailed: ["all"] },
  },
  Job: { progress: [1], fail: ["reason"] },
  Script: { once: ["t", {}], command: [{}] },
  KvorumDriver: {
    ...{ hasItem: ["k"], getItem: ["k"], getItemRaw: ["k"], setItem: ["k", "v"] },
    ...{ setItemRaw: ["k", "v"], removeItem: ["k"], getKeys: [""], clear: [""] },
  },
};
const SAME_ARGUMENTS = {
  TransactionHash: "HashMap",
  TransactionList: "List",
  TransactionMembers: "Members",
  TransactionSortedSet: "SortedSet",
  TransactionStream: "Stream",
  TransactionJson: "JsonDocument",
  TransactionQueue: "Queue",
};
const EXEMPT = [
  // Any object is a valid element.
  /Json\w*\.push$/,
  // The language calls these.
  /\.(next|return)$/,
  // Their callers choose the arguments: Keyv, express-session and the hooks of test runners.
  /^(KvorumStore|SessionCalls|TestServer)\./,
];

/** Returns the methods of the exported classes and interfaces of a declaration file. */
function methodsIn(file: string, only?: string[]): [type: string, method: string][] {
  const { body } = parseSync(file, readFileSync(file, "utf8")).program;
  return body.flatMap((statement) => {
    if (statement.type !== "ExportNamedDeclaration") return [];
    const { source, specifiers, declaration } = statement;
    if (source !== null) {
      const target = join(dirname(file), source.value.replace(/\.[jt]s$/, ".d.ts"));
      return methodsIn(
        target,
        specifiers.map(({ local }) => local["name"]),
      );
    }
    const type = declaration?.["id"]?.name;
    if (only?.includes(type) === false) return [];
    return (declaration?.["body"]?.body ?? [])
      .filter(({ kind, computed }) => kind === "method" && !computed)
      .map(({ key }) => [type, key.name]);
  });
}

const { exports } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
const entries = Object.values<{ types?: string }>(exports).flatMap(({ types }) => types ?? []);
const found = entries.flatMap((entry) => methodsIn(join(ROOT, entry)));
const methods = [...new Set(found.map((pair) => pair.join(".")))].filter(
  (name) => !EXEMPT.some((pattern) => pattern.test(name)),
);

const node = await library.open(":memory:", { listen: { port: 0 } });
const url = `kvorum://127.0.0.1:${node.port}`;
const remote = await library.connect(url, { cache: { bytes: 1_000 } });
afterAll(async () => {
  await remote.close();
  await node.close();
});

type Use = (target: object) => Promise<void>;

/** Provides an object of each public type. */
function providersOf(db: library.Database): Record<string, (use: Use) => Promise<unknown>> {
  const inTransaction = (handleOf) => (use: Use) => db.transaction((tx) => use(handleOf(tx)));
  return {
    Database: (use) => use(db),
    EmbeddedDatabase: (use) => use(node),
    CachedReads: (use) => use(remote.cached),
    HashMap: (use) => use(db.hash("k")),
    List: (use) => use(db.list("k")),
    Members: (use) => use(db.members("k")),
    SortedSet: (use) => use(db.sortedSet("k")),
    Stream: (use) => use(db.stream("k")),
    JsonDocument: (use) => use(db.json("k")),
    Prefix: (use) => use(db.prefix("p")),
    Queue: (use) => use(db.queue("q")),
    SearchIndex: (use) => use(db.index("i", VECTOR_INDEX)),
    Script: (use) => use(db.script("return 1", { keys: [], args: [] })),
    KvorumDriver: (use) => use(unstorage.kvorumDriver(db, { base: "b" })),
    Transaction: inTransaction((tx) => tx),
    TransactionHash: inTransaction((tx) => tx.hash("k")),
    TransactionList: inTransaction((tx) => tx.list("k")),
    TransactionMembers: inTransaction((tx) => tx.members("k")),
    TransactionSortedSet: inTransaction((tx) => tx.sortedSet("k")),
    TransactionStream: inTransaction((tx) => tx.stream("k")),
    TransactionJson: inTransaction((tx) => tx.json("k")),
    TransactionQueue: inTransaction((tx) => tx.queue("q")),
    async Lock(use) {
      await using lock = await db.lock("held");
      await use(lock);
    },
    async Worker(use) {
      await using worker = db.queue("idle").work(nothing);
      await use(worker);
    },
    async Job(use) {
      await db.queue("jobs").add(1);
      for await (const job of db.queue("jobs").work()) return use(job).then(() => job.done());
      return undefined;
    },
  };
}

/**
 * Passes the option after the arguments, after one or two omitted ones, and in a last object.
 * Returns the argument lists that did not fail with `BAD_CALL`.
 */
async function acceptedVariants(
  call: (...args) => unknown,
  args: unknown[],
  isData = false,
): Promise<unknown[]> {
  const last = args.at(-1);
  const variants = [
    [...args, UNKNOWN],
    [...args, undefined, UNKNOWN],
    [...args, undefined, undefined, UNKNOWN],
  ];
  if (!isData && last?.constructor === Object)
    variants.push([...args.slice(0, -1), { ...last, ...UNKNOWN }]);
  const accepted: unknown[] = [];
  for (const variant of variants) {
    const run = async (): Promise<unknown> => {
      const result = await call(...variant);
      // A generator does nothing until it is iterated.
      return result?.[Symbol.toStringTag] === "AsyncGenerator" ? result["next"]() : result;
    };
    const code = await run().then(
      () => null,
      (error) => error.code,
    );
    if (code !== "BAD_CALL") accepted.push(variant);
  }
  return accepted;
}

test("the declarations have the expected methods", () => {
  expect(methods).toEqual(
    expect.arrayContaining([
      "Database.set",
      "Job.fail",
      "TransactionHash.set",
      "KvorumDriver.clear",
    ]),
  );
});

describe.each([
  ["open", node],
  ["connect", remote],
])("%s", (_kind, db) => {
  test.each(methods)("%s rejects an unknown option", async (name) => {
    const [type, method] = name.split(".");
    const provide = providersOf(db)[type];
    if (provide === undefined) throw new Error(`add ${type} to providersOf`);
    const args = ARGUMENTS[SAME_ARGUMENTS[type] ?? type]?.[method] ?? [];
    let accepted: unknown[] | null = null;
    const use: Use = async (target) => {
      accepted = await acceptedVariants(
        target[method].bind(target),
        args,
        /set|add|merge/.test(method),
      );
    };
    // A transaction may also fail as a whole after a rejected read.
    await provide(use).catch((error) => error.code === "BAD_CALL" || Promise.reject(error));
    expect([accepted, await db.exists("k")]).toEqual([[], 0]);
  });
});

const FUNCTION_ARGUMENTS = {
  open: [":memory:"],
  connect: [url],
  vectorBytes: [[1]],
  startTestServer: [],
  KvorumStore: [node],
  kvorumDriver: [node],
  sessionStore: [{ Store }, node],
};
const functions = Object.entries({
  ...library,
  ...testing,
  ...keyv,
  ...unstorage,
  ...sessions,
}).filter(
  ([name, value]) => typeof value === "function" && !["DbError", "hasErrorCode"].includes(name),
);

test.each(functions)("%s rejects an unknown option", async (name, exported) => {
  const invoke = name === "KvorumStore" ? Reflect.construct : (f, args) => f(...args);
  const call = (...args) => invoke(exported, args);
  expect(await acceptedVariants(call, FUNCTION_ARGUMENTS[name])).toEqual([]);
});

test("a script rejects an unknown name in its input", async () => {
  expect(await acceptedVariants(node.script("return 1", { keys: [], args: [] }), [{}])).toEqual([]);
});

test("a method that ends something can be an event handler", async () => {
  const lock = await node.lock("handler");
  await Reflect.apply(lock.release.bind(lock), null, ["SIGTERM", 15]);
  expect(lock.isHeld).toBe(false);
});

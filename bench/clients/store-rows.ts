// The operations of `open()` beside those of SQLite and lmdb. All three sync every write.
import { randomUUID } from "node:crypto";
import type { DatabaseSync } from "node:sqlite";
import type { RootDatabase } from "lmdb";
import { DOCUMENT, type Form, type LibraryRow, ROWS } from "./rows.ts";

export interface StoreRow extends LibraryRow {
  readonly sqlite: Form<DatabaseSync>;
  readonly lmdb: Form<RootDatabase<string, string | string[]>> | undefined;
}

export const SQLITE_SETUP = `
  PRAGMA journal_mode = WAL;
  PRAGMA synchronous = FULL;
  CREATE TABLE items (key TEXT, field TEXT, value, PRIMARY KEY (key, field)) WITHOUT ROWID;
  CREATE TABLE documents (key TEXT, field TEXT, value, PRIMARY KEY (key, field));
  CREATE TABLE locks (key TEXT PRIMARY KEY, owner TEXT, until INTEGER, fence INTEGER);
  CREATE TABLE jobs (id INTEGER PRIMARY KEY, queue TEXT, data TEXT, until INTEGER);
  CREATE INDEX due ON jobs (queue, until);`;
const PUT = "REPLACE INTO items VALUES (?, ?, ?)";
/** In a table without row IDs, a long value slows down every search that passes its key. */
const PUT_LONG = "REPLACE INTO documents VALUES (?, ?, ?)";
const GET = "SELECT value FROM items WHERE key = ? AND field = ''";
const UPDATE = "WHERE key = ? AND field = '' RETURNING 1";

/** SQLite skips the write if a page stays the same, so each value differs from the last. */
let serial = 0;
const changed = (text: string): string => text + (serial++ % 1009);

/** Adds the stores to the row of that name, or to a new one with the given form for Kvorum. */
function row(
  name: string,
  sqlite: StoreRow["sqlite"],
  lmdb?: StoreRow["lmdb"],
  kvorum: StoreRow["kvorum"] = ROWS.find((each) => each.name === name)!.kvorum,
): StoreRow {
  return { name, kvorum, sqlite, lmdb };
}

function putRow(name: string, valueOf: () => string, kvorum?: StoreRow["kvorum"]): StoreRow {
  const sqlite: StoreRow["sqlite"] = (db, key) => {
    const put = db.prepare(valueOf().length > 200 ? PUT_LONG : PUT);
    return () => put.run(key, "", changed(valueOf()));
  };
  return row(name, sqlite, (db, key) => () => db.put(key, changed(valueOf())), kvorum);
}

function stringRow(size: string, value: string): StoreRow {
  const kvorum: StoreRow["kvorum"] = (db, key) => () => db.set(key, changed(value));
  return putRow(`set, ${size}`, () => value, kvorum);
}

function inTransaction(db: DatabaseSync, work: () => unknown): () => void {
  const [begin, commit] = [db.prepare("BEGIN IMMEDIATE"), db.prepare("COMMIT")];
  return () => void [begin.run(), work(), commit.run()];
}

function hashRow(count: number): StoreRow {
  const fields = Array.from({ length: count }, (_, at) => `member:${at * 7919}`);
  return row(
    `hash set, ${count}`,
    (db, key) => {
      const put = db.prepare(PUT);
      return inTransaction(db, () => fields.map((field) => put.run(key, field, changed(field))));
    },
    (db, key) => () => Promise.all(fields.map((field) => db.put([key, field], changed(field)))),
    (db, key) => () => db.hash(key).set(new Map(fields.map((field) => [field, changed(field)]))),
  );
}

/** Creates a row that reads `count` numbers, and writes each again. */
function counterRow(name: string, count = 1, kvorum?: StoreRow["kvorum"]): StoreRow {
  const keysOf = (key: string): string[] => Array.from({ length: count }, (_, at) => key + at);
  return row(
    name,
    (db, key) => {
      const [get, put, keys] = [db.prepare(GET), db.prepare(PUT), keysOf(key)];
      const next = (each: string): number => Number(get.get(each)?.["value"] ?? 0) + 1;
      return inTransaction(db, () => keys.map((each) => put.run(each, "", next(each))));
    },
    (db, key) => {
      const add = (each: string): unknown => db.put(each, String(Number(db.get(each) ?? 0) + 1));
      const keys = keysOf(key);
      return () => db.transaction(() => keys.forEach(add));
    },
    kvorum,
  );
}

const LARGE_DOCUMENT = Array.from({ length: 100 }, () => DOCUMENT);

export const STORE_ROWS: readonly StoreRow[] = [
  stringRow("100 B", "x".repeat(100)),
  stringRow("100 KB", "x".repeat(100_000)),
  stringRow("1 MB", "x".repeat(1_000_000)),
  ...[1, 10, 1000].map(hashRow),
  counterRow("incr"),
  counterRow("script"),
  counterRow("rate limit"),
  counterRow("atomic batch, 2"),
  counterRow("transaction with a read"),
  counterRow(
    "transfer",
    2,
    (db, key) => () =>
      db.transaction(async (tx) => {
        const [from, to] = [await tx.get(`${key}:from`), await tx.get(`${key}:to`)];
        tx.set(`${key}:from`, Number(from) - 1);
        tx.set(`${key}:to`, Number(to) + 1);
      }),
  ),
  putRow("JSON set, 1 KB", () => JSON.stringify(DOCUMENT)),
  putRow(
    "JSON set, 100 KB",
    () => JSON.stringify(LARGE_DOCUMENT),
    (db, key) => () => db.json(key).set(LARGE_DOCUMENT),
  ),
  row(
    "JSON path incr",
    (db, key) => {
      db.prepare(PUT_LONG).run(key, "", JSON.stringify(DOCUMENT));
      const sum = "json_set(value, '$.visits', value ->> 'visits' + 1)";
      const update = db.prepare(`UPDATE documents SET value = ${sum} ${UPDATE}`);
      return () => update.all(key);
    },
    undefined,
    async (db, key) => {
      await db.json(key).set(DOCUMENT);
      return () => db.json(key).at("visits").incr();
    },
  ),
  row("lock and release", (db, key) => {
    const lock = db.prepare(`INSERT INTO locks VALUES (?1, ?2, ?3 + 10000, 1) ON CONFLICT DO UPDATE
      SET owner = ?2, until = ?3 + 10000, fence = fence + 1 WHERE until < ?3 RETURNING fence`);
    const release = db.prepare("UPDATE locks SET until = 0 WHERE key = ? AND owner = ?");
    return () => {
      const owner = randomUUID();
      lock.all(key, owner, Date.now());
      release.run(key, owner);
    };
  }),
  row(
    "queue job",
    (db, key) => {
      const add = db.prepare("INSERT INTO jobs VALUES (NULL, ?, ?, 0)");
      const claim = db.prepare(`UPDATE jobs SET until = ?2 + 30000 WHERE id =
        (SELECT id FROM jobs WHERE queue = ?1 AND until < ?2 LIMIT 1) RETURNING id, data`);
      const finish = db.prepare("DELETE FROM jobs WHERE id = ?");
      return () => {
        add.run(key, JSON.stringify({ to: key }));
        const [job] = claim.all(key, Date.now());
        JSON.parse(job!["data"] as string);
        finish.run(job!["id"]!);
      };
    },
    undefined,
    (db, key, endings) => {
      const queue = db.queue(key);
      let job = Promise.withResolvers<void>();
      const worker = queue.work((each) => each.done().then(job.resolve));
      endings.push(() => worker.stop());
      return () => Promise.all([(job = Promise.withResolvers()).promise, queue.add({ to: key })]);
    },
  ),
];

// Draws pipelines: data commands in random wrappers, between changes of the connection's state.
import { limits } from "../../src/base/limits/limits.ts";
import { type Draw, KEYS_PER_KIND, keyName, kindOf, KINDS } from "./draw.ts";
import { type Call, contentCalls, drawCall, fillCalls, KEY_READS } from "./generators.ts";
import { drawReplacingScript, drawScript } from "./scripts.ts";

/** Calls that belong together, such as a transaction. They leave no transaction open. */
export type Unit = readonly Call[];

/** Returns a call that changes no data. */
export function control(...words: string[]): Call {
  return { words, isWrite: false };
}

function select(draw: Draw): Call {
  return control("SELECT", `${draw.pick(draw.keys.databases)}`);
}

function queuedCall(draw: Draw): Call {
  if (draw.random.chance(0.12)) return drawScript(draw);
  if (draw.random.chance(0.04)) return select(draw);
  // A command with too few arguments makes EXEC fail.
  return draw.random.chance(0.01) ? control("GET") : drawCall(draw);
}

function transaction(draw: Draw, inner: readonly Call[]): Call[] {
  const isAtomic = draw.dialect === "kvorum" && draw.random.chance(0.2);
  const exec = { words: ["EXEC"], isWrite: inner.some(({ isWrite }) => isWrite), inner };
  return [isAtomic ? control("MULTI", "ATOMIC") : control("MULTI"), ...inner, exec];
}

function anyTransaction(draw: Draw): Call[] {
  if (draw.random.chance(0.15))
    return transaction(
      draw,
      draw.several(1, 5, () => drawCall(draw, "read")),
    );
  const calls = transaction(
    draw,
    draw.several(0, 6, () => queuedCall(draw)),
  );
  return draw.random.chance(0.05) ? [...calls.slice(0, -1), control("DISCARD")] : calls;
}

/** The EXISTS after WATCH tells the comparison whether a watched key is missing. */
function watchedTransaction(draw: Draw): Call[] {
  // Redis does not count the activity of a consumer group as a change of its stream.
  const kinds = draw.keys.kinds.filter((kind) => draw.dialect === "kvorum" || kind !== "stream");
  const keys = draw.several(1, 3, () =>
    draw.key(draw.pick([...kinds, ...kinds, ...kinds, "counter"])),
  );
  // In Redis, PFCOUNT changes its key, because it stores the count there.
  const between = draw
    .several(0, 2, () => drawCall(draw))
    .filter(({ words }) => draw.dialect === "kvorum" || words[0] !== "PFCOUNT");
  const unwatch = draw.random.chance(0.05) ? [control("UNWATCH")] : [];
  return [
    control("WATCH", ...keys),
    control("EXISTS", ...keys),
    ...between,
    ...unwatch,
    ...anyTransaction(draw),
  ];
}

/** Returns a write, script or transaction with an idempotency token. */
function withToken(draw: Draw): Call[] {
  const write = (): Call =>
    draw.random.chance(0.2) ? drawScript(draw, false) : drawCall(draw, "write");
  const calls = draw.random.chance(0.3) ? transaction(draw, draw.several(1, 4, write)) : [write()];
  return addToken(draw, calls);
}

function addToken(draw: Draw, calls: readonly Call[]): Call[] {
  const last = calls.at(-1)!;
  return [...calls.slice(0, -1), { ...last, words: ["KV.ONCE", draw.unique(), ...last.words] }];
}

/** Whether a unit has an idempotency token, so that it may be sent again. */
export function hasToken(unit: Unit): boolean {
  return unit.at(-1)!.words[0] === "KV.ONCE";
}

function stateChange(draw: Draw): Call {
  const { random } = draw;
  if (random.chance(0.08)) {
    draw.isInOwnDatabase = false;
    return control("RESET");
  }
  if (draw.dialect === "kvorum" && random.chance(0.1))
    return control("CLIENT", "ATOMIC", draw.pick(["ON", "OFF"]));
  if (random.chance(0.3)) return select(draw);
  if (random.chance(0.5)) return control("HELLO", draw.pick(["2", "3"]));
  return control("KV.CONSISTENCY", draw.pick(["quorum", "linearizable"]));
}

/** Returns a call with one key. It cannot reach the size limit of cross-shard operations. */
function singleKeyCall(draw: Draw): Call {
  for (;;) {
    const call = drawCall(draw);
    if (call.words.filter((word) => word.startsWith(draw.keys.prefix)).length === 1) return call;
  }
}

/** Returns commands whose replies are turned off. */
function silenced(draw: Draw): Call[] {
  if (draw.random.chance(0.5))
    return [control("CLIENT", "REPLY", "SKIP"), singleKeyCall(draw), control("PING")];
  const calls = draw.several(1, 3, () => singleKeyCall(draw));
  return [control("CLIENT", "REPLY", "OFF"), ...calls, control("CLIENT", "REPLY", "ON")];
}

/** Returns reads of a key and then a write that changes what they see. */
function readsBeforeWrite(draw: Draw): Unit[] {
  const kind = draw.pick(draw.keys.kinds);
  const key = draw.key(kind);
  const reads = contentCalls(draw.dialect, kind, key).filter(() => draw.random.chance(0.6));
  if (draw.random.chance(0.4))
    return [...reads, drawReplacingScript(draw, kind, key)].map((call) => [call]);
  const remove = draw.random.chance(0.4) ? [{ words: ["DEL", key], isWrite: true }] : [];
  return [...reads, ...remove, ...fillCalls(draw, kind, key)].map((call) => [call]);
}

function drawUnits(draw: Draw, maySilence: boolean): Unit[] {
  const choice = draw.random.between(1, 100);
  if (choice <= 28) return draw.several(1, 4, () => [drawCall(draw)]);
  if (choice <= 40) return readsBeforeWrite(draw);
  if (choice <= 55) return [anyTransaction(draw)];
  if (choice <= 64) return [watchedTransaction(draw)];
  if (choice <= 80) return [[drawScript(draw)]];
  if (choice <= 87) return [withToken(draw)];
  return choice <= 97 || !maySilence ? [[stateChange(draw)]] : [silenced(draw)];
}

/**
 * Returns the units of a random pipeline.
 *
 * @param maySilence Whether replies may be turned off, which hides errors that faults cause.
 */
export function drawPipeline(draw: Draw, maySilence: boolean): Unit[] {
  const { random } = draw;
  if (random.chance(0.1)) return [[drawCall(draw)]];
  const units = draw.several(1, 4, () => drawUnits(draw, maySilence)).flat();
  // Only at the end of a pipeline can a retry resolve an unknown outcome.
  return random.chance(0.3) ? [...units, withToken(draw)] : units;
}

/** Returns the pipeline that gives most keys of a new key set their first data. */
export function firstPipeline(draw: Draw): Unit[] {
  const calls = draw.keys.kinds.flatMap((kind) =>
    Array.from({ length: KEYS_PER_KIND }, (_, number) =>
      draw.random.chance(0.85) ? fillCalls(draw, kind, keyName(draw.keys, kind, number)) : [],
    ).flat(),
  );
  return asPipeline(draw, calls);
}

/**
 * Returns short pipelines that each read one key and then change it. Sent back to back, they keep a
 * read and a later write in flight, and they work on the pages of a large collection.
 */
export function drawBurst(draw: Draw): Unit[][] {
  const { random } = draw;
  const kind = random.chance(0.4) ? "counter" : draw.pick(draw.keys.kinds);
  const key = draw.key(kind);
  const reads = contentCalls(draw.dialect, kind, key);
  const read = reads[KEY_READS] ?? reads[0]!;
  const write = (): Call =>
    kind === "counter"
      ? { words: ["INCR", key], isWrite: true }
      : draw.pick(fillCalls(draw, kind, key));
  const pipelines = draw.several(3, 8, (): Unit[] =>
    random.chance(0.3) ? [addToken(draw, transaction(draw, [write(), read]))] : [[read], [write()]],
  );
  const fill = fillCalls(draw, kind, key, draw.pagesCollections).map((call) => [call]);
  const end = random.chance(0.5) ? [[[drawReplacingScript(draw, kind, key)], [read]]] : [];
  return [fill, ...pipelines, ...end];
}

/** Usually returns one transaction, which costs less than many commands in alternating shards. */
function asPipeline(draw: Draw, calls: readonly Call[]): Unit[] {
  const fits = calls.length < limits.transactionCommandsMax;
  if (!fits || draw.random.chance(0.15)) return calls.map((call) => [call]);
  const isWrite = calls.some((call) => call.isWrite);
  return [[control("MULTI"), ...calls, { words: ["EXEC"], isWrite, inner: calls }]];
}

/**
 * Returns the pipeline that reads the contents of all keys, and shows that no others exist.
 *
 * @param existing For each database, the keys that the reference has.
 * @param deletes Whether to delete the keys afterward.
 */
export function contentsPipeline(
  draw: Draw,
  existing: readonly (readonly [number, readonly string[]])[],
  deletes: boolean,
): Unit[] {
  const all = KINDS.flatMap((kind) =>
    Array.from({ length: KEYS_PER_KIND }, (_, number) => keyName(draw.keys, kind, number)),
  );
  const calls = existing.flatMap(([database, names]) => [
    control("SELECT", `${database}`),
    control("EXISTS", ...all),
    ...names.flatMap((name) => contentCalls(draw.dialect, kindOf(name)!, name)),
    ...(deletes && names.length > 0 ? [{ words: ["DEL", ...names], isWrite: true }] : []),
  ]);
  return asPipeline(draw, calls);
}

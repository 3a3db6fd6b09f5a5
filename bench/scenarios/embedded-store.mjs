// A process that opens one embedded database, and calls it for as long as its parent asks.
// Its arguments are "lmdb", "classic-level" or the URL of Kvorum's library, and a directory.
const VALUE = "x".repeat(100);
/** A prime stride through the keys, so that consecutive calls have no locality. */
const STEP = 7_919;
const READS_PER_CLOCK_CHECK = 100;
const keys = Array.from({ length: 10_000 }, (_, at) => `key:${String(at).padStart(12, "0")}`);

async function openStore(library, path) {
  if (library === "lmdb") {
    const { open } = await import("lmdb");
    // Without `overlappingSync`, `put` resolves only after its transaction is synced.
    const db = open({ path, encoding: "string", overlappingSync: false });
    return { getSync: (key) => db.get(key), set: (key, value) => db.put(key, value) };
  }
  if (library === "classic-level") {
    const { ClassicLevel } = await import("classic-level");
    const db = new ClassicLevel(path);
    await db.open();
    return {
      getSync: (key) => db.getSync(key),
      set: (key, value) => db.put(key, value, { sync: true }),
    };
  }
  return (await import(library)).open(path);
}

const store = await openStore(process.argv[2], process.argv[3]);
let calls = 0;
const nextKey = () => keys[(calls++ * STEP) % keys.length];
const methods = {
  load: () => Promise.all(keys.map((key) => store.set(key, VALUE))),
  set: () => store.set(nextKey(), VALUE),
  getSync() {
    for (let count = 0; count < READS_PER_CLOCK_CHECK; count++) {
      if (store.getSync(nextKey()) !== VALUE) throw new Error("a wrong value");
    }
  },
};

async function takeTurn({ method, callers, ms }) {
  const [before, endMs] = [calls, performance.now() + ms];
  const caller = async () => {
    do await methods[method]();
    while (performance.now() < endMs);
  };
  await Promise.all(Array.from({ length: callers }, caller));
  process.send(calls - before);
}

process.on("message", (turn) => void takeTurn(turn));
process.on("disconnect", () => process.exit());
process.send(0);

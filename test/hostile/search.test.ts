// Sends malformed search commands, and more aggregations than fit into the memory of a node.
import { afterAll, beforeAll, expect, test } from "vitest";
import { INTERNAL_ERROR } from "../../src/search/faults.ts";
import { KvorumServer, SINGLE_NODE } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { MIB, survives } from "./attack-harness.ts";

const VECTOR = "v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2";
const CREATE = `FT.CREATE i PREFIX 1 d: SCHEMA t TEXT g TAG n NUMERIC SORTABLE p GEO ${VECTOR}`;
/** Valid commands, in which `_` is a space within an argument. */
const COMMANDS = [
  CREATE.replace(" i ", " other "),
  "FT.CREATE other ON JSON STOPWORDS 1 a LANGUAGE german SCHEMA $.a[?(@.b>1)].c AS c TAG",
  'FT.SEARCH i (one|%tw%)_-@g:{a*}_"x_y" SLOP 1 SORTBY n DESC LIMIT 0 5 RETURN 3 t AS u',
  "FT.SEARCH i @n:[1_(9]_@p:[1_2_3_km]_w'o?e' HIGHLIGHT TAGS < > SUMMARIZE LEN 2 DIALECT 2",
  "FT.SEARCH i *=>[KNN_2_@v_$v] PARAMS 2 v 12345678 DIALECT 2",
  "FT.AGGREGATE i * APPLY substr(@t,1,@n) AS s GROUPBY 1 @s REDUCE QUANTILE 2 @n 0.5",
  "FT.AGGREGATE i * LOAD 1 @n FILTER @n%2==1 SORTBY 2 @n ASC MAX 3 WITHCURSOR COUNT 9",
  "KV.FACETS i one FIELDS 2 g n COUNT 3",
  "KV.INDEXFAILURES i COUNT 1",
  "FT.TAGVALS i g",
].map((line) => line.split(" ").map((word, at) => (at === 2 ? word.replaceAll("_", " ") : word)));
const ODD_WORDS = ["", "0", "-1", "4294967296", "1e999", "nan", "__proto__", "\r\n", "\0\xff"];
const ODD_CHARACTERS = [...'\\()[]{}|"$@*%-\xc3'.split(""), "(".repeat(5000)];

/** Lists the commands that differ from a valid one in one argument, or that end early. */
function* damaged(words: readonly string[]): Generator<readonly string[]> {
  for (const [at, word] of words.entries()) {
    if (at === 0) continue;
    yield words.slice(0, at);
    yield words.toSpliced(at, 1);
    for (const odd of ODD_WORDS) yield words.with(at, odd);
    for (let end = 0; word.length > 10 && end < word.length; end++) {
      const [head, tail] = [word.slice(0, end), word.slice(end)];
      yield words.with(at, head);
      for (const odd of ODD_CHARACTERS) yield words.with(at, head + odd + tail);
    }
  }
}

let lab: Lab;
let server: KvorumServer;

beforeAll(async () => {
  lab = new Lab();
  const nodeOptions = ["--max-old-space-size=128"];
  server = await KvorumServer.start(lab, { ...SINGLE_NODE, fsync: "no", nodeOptions });
  await server.with(async (connection) => {
    await connection.call(...CREATE.split(" "));
    const fields = ["t", "one two x y", "g", "a,b", "n", "1", "p", "1,2", "v", "12345678"];
    await connection.call("HSET", "d:1", ...fields);
  });
});

afterAll(() => lab.close());

test.each(COMMANDS.map((words) => [words.join(" "), words] as const))(
  "a damaged form of %s gets a result or a precise error",
  async (_, words) => {
    const attack = (): Promise<void> =>
      server.with(async (connection) => {
        expect((await connection.call(...words)).kind).not.toBe("error");
        let errors = 0;
        for (const line of damaged(words)) {
          if (words[0] === "FT.CREATE") await connection.call("FT.DROPINDEX", "other");
          const { kind, text } = await connection.call(
            ...line.map((it) => Buffer.from(it, "latin1")),
          );
          if (kind !== "error") continue;
          errors++;
          expect(`${line.join(" ").slice(0, 300)}: ${text}`).not.toContain(INTERNAL_ERROR);
        }
        await connection.call("FT.DROPINDEX", "other");
        expect(errors).toBeGreaterThan(words.length);
      });
    expect(await survives(server, attack, { slowestMs: Infinity })).toBe("unharmed");
  },
);

test("aggregations that would exhaust the heap are refused", async () => {
  const text = "long ".repeat(20_000);
  await server.with((connection) =>
    connection.pipeline(Array.from({ length: 20 }, (_, at) => ["HSET", `d:${at}`, "t", text])),
  );
  // Each would need 400 MB.
  const copies = Array.from({ length: 200 }, (_, at) => ["APPLY", "upper(@t)", "AS", `c${at}`]);
  const words = ["FT.AGGREGATE", "i", "*", ...copies.flat()];
  const attack = async (): Promise<void> => {
    const ask = (): Promise<string> => server.with((connection) => connection.send(...words));
    for (const reply of await Promise.all(Array.from({ length: 8 }, ask)))
      expect(reply).toMatch(/^-(ERR the query needs more than|TRYAGAIN)/);
    expect(await ask()).toMatch(/^-ERR the query needs more than .* of memory/);
  };
  const most = { growthBytes: 400 * MIB, slowestMs: Infinity };
  expect(await survives(server, attack, most)).toBe("unharmed");
});

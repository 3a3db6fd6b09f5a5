// Applies the edits of edit-table.ts to every state of table.ts. The dashboard's own code runs
// here without a browser, against a real server.
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import type { Bytes } from "../../dashboard/src/api.ts";
import { editedText } from "../../dashboard/src/edited-text.ts";
import {
  elementAddition,
  elementEdit,
  elementRemoval,
  readOnlyReason,
  valueEdit,
} from "../../dashboard/src/edits.ts";
import { keyTypes, type Row } from "../../dashboard/src/key-types.ts";
import { loadKey } from "../../dashboard/src/load-key.ts";
import { type Edit, updateKey } from "../../dashboard/src/update-key.ts";
import { SINGLE_NODE, KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import type { RespConnection } from "../support/resp-connection.ts";
import { type Action, EDITS, type Effect, type Sample } from "./edit-table.ts";
import { type KeyState, readKey } from "./read-key.ts";
import { type KeyCommand, FUTURE_MS, TABLE, type ValueType } from "./table.ts";
import { repeats } from "../support/scale.ts";

// The login needs a browser.
vi.mock("../../dashboard/src/session.ts", () => ({}));

const HTTP_PORT_DISTANCE = 2_000;
const EDITED_PATH = "/v1/keys/edited";

const lab = new Lab();
let connection: RespConnection;

beforeAll(async () => {
  const server = await KvorumServer.start(lab, { ...SINGLE_NODE, fsync: "no", http: true });
  connection = await server.connect();
  // The dashboard uses paths relative to its page.
  const [realFetch, origin] = [fetch, `http://127.0.0.1:${server.port + HTTP_PORT_DISTANCE}`];
  vi.stubGlobal("fetch", (path: string, init?: RequestInit) => realFetch(origin + path, init));
});

afterAll(() => {
  vi.unstubAllGlobals();
  return lab.close();
});

async function send(key: string, commands: readonly KeyCommand[]): Promise<void> {
  const words = commands.map((command) =>
    command.includes("KEY")
      ? command.map((word) => (word === "KEY" ? key : word))
      : command.toSpliced(1, 0, key),
  );
  const replies = await connection.pipeline(words);
  expect(replies.filter(({ kind }) => kind === "error")).toEqual([]);
}

/** The rows that the dashboard shows after "More" has loaded all pages. */
async function rowsOf(key: string): Promise<readonly Row[]> {
  return (await loadKey(0, key, Infinity))!.rows;
}

/** Performs an action with the same calls as the dashboard's editors. */
async function useDashboard(action: Action, row: Row): Promise<void> {
  const record = (await loadKey(0, "edited", 1))!;
  const type = keyTypes[record.type]!;
  let edit: Edit;
  if (action === "remove") edit = elementRemoval("edited", type, row);
  else if ("add" in action) edit = elementAddition("edited", type, action.add);
  else if ("row" in action) {
    const fields = row.cells.map(editedText);
    const cells = fields.map(({ text, bytesOf }, at) => bytesOf(action.row[at]!(text)));
    edit = elementEdit("edited", type, row, cells);
  } else {
    const { text, bytesOf } = editedText(record.value);
    const reason = readOnlyReason(text);
    if (reason !== null) throw new Error(reason);
    edit = valueEdit("edited", record.type, record.value as Bytes, bytesOf(action.text(text)));
  }
  await updateKey(0, "edited", record.type, edit);
}

async function request(method: string, query: string, body: string, headers = {}): Promise<void> {
  const response = await fetch(EDITED_PATH + query, { method, body, headers });
  const text = await response.text();
  if (!response.ok) throw new Error(text);
}

/** Runs an edit on a copy of the key `original`. */
async function expectEffect(
  name: string,
  before: KeyState,
  edit: () => Promise<void>,
  effect: Effect,
): Promise<void> {
  await send("original", [["COPY", "edited", "REPLACE"]]);
  if ("refused" in effect) await expectRejection(name, before, edit, effect.refused);
  else await expectChange(name, before, edit, effect);
}

async function expectRejection(
  name: string,
  before: KeyState,
  edit: () => Promise<void>,
  text: string,
): Promise<void> {
  expect.soft(await edit().then(() => "accepted", String), name).toContain(text);
  expect.soft(await readKey(connection, "edited"), name).toEqual(before);
}

/** Compares the result with that of running the commands in `like` on another copy of the key. */
async function expectChange(
  name: string,
  before: KeyState,
  edit: () => Promise<void>,
  effect: Exclude<Effect, { refused: string }>,
): Promise<void> {
  await edit();
  const last = await connection.call("XREVRANGE", "edited", "+", "-", "COUNT", 1);
  const idOf = (word: string | number): string | number =>
    word === "NEW_ID" ? last.items[0]!.items[0]!.text : word;
  await send("original", [["COPY", "expected", "REPLACE"]]);
  await send(
    "expected",
    effect.like.map((command) => command.map(idOf)),
  );
  const after = await readKey(connection, "edited");
  expect.soft(after, name).toEqual(await readKey(connection, "expected"));
  const changed = Object.fromEntries(effect.changes.map((aspect) => [aspect, after[aspect]]));
  expect.soft(after, name).toEqual({ ...before, ...changed });
}

const states = (Object.keys(TABLE) as ValueType[]).flatMap((type) =>
  Object.entries(TABLE[type]).map(([name, { make }]) => ({ type, name, make })),
);
/** The large sorted set and the large stream cover edits of collections with many pages. */
const isRepeat = ({ type, name }: (typeof states)[number]): boolean =>
  name.startsWith("large") && ["list", "set", "hash"].includes(type);
const selected = states.flatMap((state) => (isRepeat(state) ? repeats(state) : [state]));

describe.each(selected)("$type, $name", ({ type, name, make }) => {
  let before: KeyState;
  let row: Row;
  let sample: Sample;

  beforeAll(async () => {
    await send("original", [["DEL"], ...make(), ["PEXPIREAT", FUTURE_MS, "NX"]]);
    before = await readKey(connection, "original");
    const rows = await rowsOf("original");
    // These are the names of the first two elements that table.ts adds.
    const named = (pattern: RegExp): Row | undefined =>
      rows.find(({ id }) => typeof id === "string" && pattern.test(id));
    row = named(/^(a$|0:)/) ?? rows[0]!;
    sample = {
      first: (row?.id ?? "") as string,
      other: (named(/^(b$|1:)/)?.id ?? "") as string,
      expiresAtMs: before.elementExpiries === undefined ? null : FUTURE_MS,
      isLarge: name.startsWith("large"),
    };
  });

  test("the dashboard keeps the rest of the key, or rejects the edit", async () => {
    const cases = Object.entries(EDITS[type].dashboard(sample));
    expect(cases).not.toEqual([]);
    for (const [title, [action, effect]] of cases) {
      await expectEffect(title, before, () => useDashboard(action, row), effect);
    }
  });

  test("HTTP PATCH keeps the rest of the key, or rejects the edit", async () => {
    const cases = Object.entries(EDITS[type]["HTTP PATCH"](sample));
    expect(cases).not.toEqual([]);
    for (const [title, [body, effect]] of cases) {
      await expectEffect(title, before, () => request("PATCH", "", JSON.stringify(body)), effect);
    }
  });

  test("HTTP PUT replaces the whole key, or changes nothing if it is rejected", async () => {
    const { type: given, body, makes } = EDITS[type]["HTTP PUT"];
    const put = (text: string, headers = {}): Promise<void> =>
      request("PUT", `?type=${given}`, text, headers);
    await expectEffect("only if new", before, () => put(body, { "if-none-match": "*" }), {
      refused: "CHANGED",
    });
    if (type !== "string")
      await expectEffect("invalid body", before, () => put("[{"), { refused: "JSON" });
    await put(body);
    await send("expected", [["DEL"], makes]);
    expect(await readKey(connection, "edited")).toEqual(await readKey(connection, "expected"));
  });
});

test("the dashboard keeps the line breaks of an element", async () => {
  await send("edited", [["DEL"], ["HSET", "a\nb", "C:\\new\r\nline"]]);
  const [row] = await rowsOf("edited");
  // A browser removes carriage returns from the value of a text area.
  const typing = (more: string) => (shown: string) => shown.replaceAll("\r", "") + more;
  await useDashboard({ row: [typing(""), typing("s")] }, row!);
  const { items } = await connection.call("HGETALL", "edited");
  expect(items.map(({ text }) => text)).toEqual(["a\nb", "C:\\new\r\nlines"]);
});

// Tests that a replay stores the scripts of EVAL commands, which a restarted node would forget, and
// that it continues after search commands.
import { afterEach, expect, test, vi } from "vitest";
import { limits } from "../../base/limits/limits.ts";
import { CommandBuffer } from "../command-buffer.ts";
import type { TargetPlan } from "../context.ts";
import { BufferedInput } from "../files/buffered-input.ts";
import { ImportReport } from "../import-report.ts";
import { ServerLink } from "../server-link.ts";
import { CommandReader } from "./command-reader.ts";
import { CommandReplayer } from "./command-replayer.ts";
import { CommandTranslator } from "./command-translator.ts";
import { ImportJournal } from "./import-journal.ts";

const printed: string[] = [];

afterEach(() => {
  vi.restoreAllMocks();
  printed.length = 0;
});

/** Replays the commands of database 0, and returns the requests that Kvorum would receive. */
async function replay(...commands: string[][]): Promise<string[]> {
  const stream = new CommandBuffer();
  for (const command of commands) stream.addArgs(command);
  const chunks = [Buffer.from(stream.bytes)];
  const reader = new CommandReader(new BufferedInput("test", async () => chunks.pop() ?? null));
  const plan = { database: 0 } as TargetPlan;
  const report = new ImportReport(new AbortController().signal);
  const journal = new ImportJournal(plan, report);
  const sent: string[] = [];
  vi.spyOn(report.line, "print").mockImplementation((line) => void printed.push(line));
  vi.spyOn(ServerLink.prototype, "send").mockImplementation(async (args) => {
    sent.push(args.join(" ").trim());
    return { kind: "simple", text: "OK" };
  });
  vi.spyOn(journal, "commit").mockImplementation(async (_, { count }) => {
    if (count > 1) sent.push("EXEC");
    return [];
  });
  const translator = new CommandTranslator(reader, journal.point, plan, report, journal.state);
  translator.copiesIndexes = true;
  const replayer = new CommandReplayer(journal, plan, report, ({ error }) => Promise.reject(error));
  for (let batch; (batch = await translator.next()) !== null;) await replayer.apply(batch);
  return sent;
}

const EVAL = ["EVAL", "return 1", "0"];
const LOAD = "SCRIPT LOAD return 1";

test("loads a script once before its transaction, and again after a flush", async () => {
  const sent = await replay(EVAL, EVAL, ["SCRIPT", "FLUSH"], EVAL);
  expect(sent).toEqual([LOAD, "EXEC", "SCRIPT FLUSH", LOAD, "EXEC"]);
});

test("loads a script that first runs in an excluded database", async () => {
  expect(await replay(["SELECT", "1"], EVAL)).toEqual([LOAD]);
});

test("leaves most of the space for scripts to the application", async () => {
  const sources = [1, 2, 3].map((n) => `return ${n}`.padEnd(limits.loadedScriptsBytesMax / 8));
  const sent = await replay(...sources.map((source) => ["EVAL", source, "0"]));
  expect(sent).toEqual([LOAD, "EXEC", "SCRIPT LOAD return 2", "EXEC", "EXEC"]);
});

test.each([
  ["FT._CREATEIFNX books SCHEMA title TEXT", "search indexes have changed"],
  ["_FT._ALTERIFNX books SCHEMA ADD year NUMERIC", "search indexes have changed"],
  ["FT._DROPINDEXIFX books _FORCEKEEPDOCS", "search indexes have changed"],
  ["FT.DROP books KEEPDOCS", "search indexes have changed"],
  ["FT._ALIASADDIFNX library books", "left behind: the effect of FT.ALIASADD"],
  ["FT.SYNUPDATE books 1 tome volume", "left behind: the effect of FT.SYNUPDATE"],
  ["FT._DROPINDEXIFX books DD", "not copied: the deletions of FT.DROPINDEX"],
  ["FT._DROPIFX books", "not copied: the deletions of FT.DROP"],
  ["FT.SUGADD titles dune 1", "not copied: the data of FT.SUGADD"],
])("reports %s once, and continues", async (command, line) => {
  const words = command.split(" ");
  expect(await replay(words, words, ["SET", "a", "b"])).toContain("EXEC");
  expect(printed).toEqual([expect.stringContaining(line)]);
});

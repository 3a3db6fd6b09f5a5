// Compares the script engine with a real redis-server. Replies and error messages must be
// identical.
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { loadScriptEngine, type FunctionEngine } from "../../src/lua/script-engine.ts";
import { RespWriter } from "../../src/resp/writer.ts";
import { Lab } from "../support/lab.ts";
import { isInstalled, RedisServer } from "../support/redis-server.ts";
import { ReplyReader, show } from "../support/reply.ts";
import type { RespConnection } from "../support/resp-connection.ts";
import { languageScripts } from "./language-scripts.ts";
import { libraryScripts } from "./library-scripts.ts";
import { LIBRARIES } from "./function-libraries.ts";
import { fuzzedCalls } from "./fuzzed-calls.ts";
import { randomScripts } from "./random-scripts.ts";
import { FakeScriptHost } from "../../src/lua/testing/fake-script-host.ts";
import { scriptArgsOf } from "../../src/lua/testing/script-args.ts";
import { moreSeeds } from "../support/scale.ts";

const SCRIPTS = [...languageScripts, ...libraryScripts];

describe.skipIf(!isInstalled("redis-server"))("the script engine matches Redis", () => {
  let lab: Lab;
  let redis: RespConnection;
  let engine: FunctionEngine;

  beforeAll(async () => {
    lab = new Lab();
    redis = await (await RedisServer.start(lab)).connect();
    engine = await loadScriptEngine({ memoryBytesMax: 64 * 1024 * 1024 });
  });

  afterAll(async () => {
    redis.close();
    await lab.close();
  });

  /**
   * Returns the replies of the engine and of Redis. Each reply is labeled with the end of its
   * script.
   */
  async function runBoth(scripts: readonly string[], protocol: number): Promise<string[][]> {
    const ours: string[] = [];
    const theirs: string[] = [];
    for (const script of scripts) {
      const source = Buffer.from(script);
      const name = script.slice(-220);
      ours.push(`${name} => ${runHere(engine, source, protocol)}`);
      theirs.push(`${name} => ${await redis.send("EVAL", source, 1, "key", "argument")}`);
    }
    return [ours, theirs];
  }

  test("for handwritten scripts with RESP2", async () => {
    const [ours, theirs] = await runBoth(SCRIPTS, 2);
    expect(ours).toEqual(theirs);
  });

  test("for handwritten scripts with RESP3", async () => {
    await redis.call("HELLO", 3);
    const [ours, theirs] = await runBoth(SCRIPTS, 3);
    await redis.call("HELLO", 2);
    expect(ours).toEqual(theirs);
  });

  test("for function libraries", async () => {
    const ours: string[] = [];
    const theirs: string[] = [];
    for (const text of LIBRARIES) {
      const source = Buffer.from(text);
      await redis.call("FUNCTION", "FLUSH");
      const answers = [await redis.send("FUNCTION", "LOAD", source)];
      answers.push(await redis.send("FCALL", "f", 1, "key", "argument"));
      theirs.push(`${text} => ${answers.join(" ")}`);
      ours.push(`${text} => ${callHere(engine, source)}`);
    }
    expect(ours).toEqual(theirs);
  });

  test("for library calls with random arguments", async () => {
    const [ours, theirs] = await runBoth(await randomScripts(1000), 2);
    expect(ours).toEqual(theirs);
  });

  test.each([1, ...moreSeeds(2, 3)])("for random and corrupted input, seed %i", async (seed) => {
    const [ours, theirs] = await runBoth(fuzzedCalls(seed, 2000), 2);
    expect(ours).toEqual(theirs);
  });
});

/** Loads a library and calls its function `f`. */
function callHere(engine: FunctionEngine, source: Uint8Array): string {
  const library = engine.loadLibrary(source);
  if (typeof library === "string") return `-${library} -ERR Function not found`;
  const hasFunction = library.functions.some(({ name }) => name === "f");
  if (!hasFunction) return `${JSON.stringify(library.name)} -ERR Function not found`;
  const writer = new RespWriter(1024);
  engine.runFunction(
    { library, name: "f", ...scriptArgsOf(["key"], ["argument"]) },
    new FakeScriptHost(),
    writer,
  );
  return `${JSON.stringify(library.name)} ${show(new ReplyReader(writer.take()).next()!)}`;
}

function runHere(engine: FunctionEngine, source: Uint8Array, protocol: number): string {
  const writer = new RespWriter(1024);
  writer.protocol = protocol;
  engine.run({ source, ...scriptArgsOf(["key"], ["argument"]) }, new FakeScriptHost(), writer);
  const reader = new ReplyReader(writer.take());
  const reply = reader.next();
  expect(reader.next(), "one reply alone").toBeNull();
  return reply === null ? "nothing" : show(reply);
}

import { beforeAll, describe, expect, test } from "vitest";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { SimWorld } from "../../src/platform/simulated/sim-world.ts";
import type { ReplyValue } from "../../src/resp/reply-reader.ts";
import type { ReferenceConnection } from "./comparison.ts";
import { Draw, KEYS_PER_KIND, keyName, type Kind, type Words } from "./draw.ts";
import { contentCalls, drawCall, fillCalls, generate, GENERATORS, kindsOf } from "./generators.ts";
import { show } from "./normalize.ts";
import { SimulatedReference } from "./simulated-reference.ts";

const world = new SimWorld(1);
const random = new SimRandom(1);
let connection: ReferenceConnection;
let keySets = 0;

beforeAll(async () => {
  await loadScripts();
  connection = await world.settle(new SimulatedReference(world).connect());
});

function send(commands: readonly Words[]): Promise<readonly ReplyValue[]> {
  return world.settle(connection.send(commands));
}

function keysOf(draw: Draw, kind: Kind): string[] {
  return Array.from({ length: KEYS_PER_KIND }, (_, number) => keyName(draw.keys, kind, number));
}

/** Returns a generator of arguments for new keys, which have data. */
async function filled(kind: Kind): Promise<Draw> {
  const keys = {
    prefix: `t${++keySets}:`,
    tags: "none",
    kinds: [kind],
    databases: [0, 1],
    ownsDatabases: true,
  } as const;
  const draw = new Draw(random, keys, "kvorum", 2_000);
  draw.startRound(true);
  await send(
    keysOf(draw, kind).flatMap((key) => fillCalls(draw, kind, key).map(({ words }) => words)),
  );
  return draw;
}

/** Whether a reply has anything but nil, zero, the code for a missing key, or an error. */
function hasContent(reply: ReplyValue): boolean {
  if ("items" in reply) return reply.items.some(hasContent);
  return (
    reply.kind !== "error" && !['""', "nil", "integer(0)", "integer(-2)"].includes(show(reply))
  );
}

describe("the generators of the equivalence workload", () => {
  test("produce calls that succeed, in every form", async () => {
    const failing: string[] = [];
    for (const generator of GENERATORS) {
      let last = "";
      let hasSucceeded = false;
      for (let attempt = 0; attempt < 30 && !hasSucceeded; attempt++) {
        const { words } = generate(await filled(generator.kind), generator)!;
        const [reply] = await send([words]);
        hasSucceeded = reply!.kind !== "error";
        last = `${words.join(" ")}: ${show(reply!)}`;
      }
      if (!hasSucceeded) failing.push(last);
    }
    expect(failing).toEqual([]);
  });

  test.each(kindsOf("kvorum"))(
    "mostly read or change something in keys of the kind %s",
    async (kind) => {
      const calls = 1_000;
      let [errors, useful] = [0, 0];
      for (let done = 0; done < calls; done += 50) {
        const draw = await filled(kind);
        const contents = keysOf(draw, kind)
          .flatMap((key) => contentCalls("kvorum", kind, key).map(({ words }) => words))
          .filter(([name]) => !name!.endsWith("TTL"));
        let before = (await send(contents)).map(show).join();
        for (let at = 0; at < 50; at++) {
          draw.startRound(true);
          const { words } = drawCall(draw);
          const [reply, ...state] = await send([words, ...contents]);
          const after = state.map(show).join();
          if (reply!.kind === "error") errors++;
          if (hasContent(reply!) || after !== before) useful++;
          before = after;
        }
      }
      expect(errors / calls).toBeLessThan(0.2);
      expect(useful / calls).toBeGreaterThan(0.5);
    },
  );
});

// A scenario in which pipelined reads alternate between shards, concurrently with writes in a known
// order. No read may see an older state than an earlier read on the same connection.
import { allSucceeded, type WorkloadClient, plainReply } from "../workloads/client.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import type { ScenarioContext } from "./scenario-context.ts";

const CHAINS = 4;
const READERS = 9;
const READS_MAX = 12;
const THINK_MS_MAX = 20;
const DELAY_MS = { min: 0.1, max: 2 };
/** One link at a time is so slow that a whole write fits between the reads of two shards. */
const SLOW_DELAY_MS = { min: 20, max: 60 };
/** The number of phases. Leadership is transferred between phases. */
const PHASES = 3;
const PHASE_MS = 700;
const LAST_REPLY_MS = 10_000;

/**
 * One key per shard. In each round, a single writer sets the keys in order to the round's number.
 */
interface KeyChain {
  readonly keys: readonly string[];
  /** Whether each round is written atomically. */
  readonly isAtomic: boolean;
  /** The last round that was acknowledged. All earlier rounds were acknowledged too. */
  rounds: number;
}

/**
 * The result of one pipeline: the indexes in `chain.keys` of the keys that it read, and the rounds
 * that it saw.
 */
interface PipelineResult {
  readonly chain: KeyChain;
  readonly indexes: readonly number[];
  readonly rounds: readonly number[];
}

/** Runs the scenario. Several readers share each node, so that it batches their pipelines. */
export async function orderedReads(context: ScenarioContext): Promise<void> {
  const { run, fleet } = context;
  const chains = Array.from({ length: CHAINS }, (_, at) => {
    return { keys: [...context.keys(`chain ${at}`).values()], isAtomic: at % 2 === 0, rounds: 0 };
  }).filter(({ keys }) => keys.length > 1);
  if (chains.length === 0) return;
  fleet.world.fabric.delayMs = DELAY_MS;
  const results: PipelineResult[] = [];
  const clients: WorkloadClient[] = [];
  const workload = { isWanted: true };
  const repeat = async (client: WorkloadClient, step: () => Promise<boolean>): Promise<void> => {
    clients.push(client);
    while (workload.isWanted) {
      if ((await client.ensureConnected()) && !(await step())) return;
      await client.sleep(client.random.fraction() * THINK_MS_MAX);
    }
  };
  const writers = chains.map((chain) => {
    const client = context.client();
    return repeat(client, () => write(client, chain));
  });
  const readers = Array.from({ length: READERS }, (_, at) => {
    const client = context.client(fleet.machines[at % fleet.machines.length]);
    return repeat(client, () => read(client, context.pick(chains), results));
  });
  for (let phase = 0; phase < PHASES; phase++) {
    if (phase > 0) transferLeadership(context);
    const from = context.pick(fleet.machines);
    const to = context.pick(fleet.machines.filter((machine) => machine !== from));
    const link = fleet.world.fabric.link(from.name, to.name);
    link.delay = SLOW_DELAY_MS;
    await context.advance(PHASE_MS);
    link.delay = null;
  }
  workload.isWanted = false;
  await context.within(Promise.all([...writers, ...readers]), LAST_REPLY_MS);
  for (const client of clients) client.disconnect();
  fleet.world.fabric.delayMs = run.faults.baseLatency.delayMs;
  run.log(`${results.length} pipelines of reads were answered`);
  const wrong = results.find(goesBack);
  if (wrong === undefined) return;
  const seen = wrong.indexes.map((index, at) => `${wrong.chain.keys[index]}=${wrong.rounds[at]}`);
  run.reportFinding(
    "a connection's commands keep their order",
    `a pipeline read ${seen.join(", ")}`,
  );
}

function transferLeadership(context: ScenarioContext): void {
  const { shards } = context;
  if (shards.length === 0) return;
  const { raft } = internalsOf(context.pick(shards).replica);
  const targets = raft.conf.voters.filter((id) => id !== raft.id);
  if (targets.length > 0) raft.transferLeadership(context.pick(targets));
}

/** Writes one round. Returns false if it was not acknowledged, which leaves the values unknown. */
async function write(client: WorkloadClient, chain: KeyChain): Promise<boolean> {
  const pairs = chain.keys.map((key) => [key, `${chain.rounds + 1}`]);
  const sets = chain.isAtomic
    ? [["MSET", ...pairs.flat()]]
    : pairs.map((pair) => ["SET"].concat(pair));
  if (!allSucceeded(await client.send(...sets))) return false;
  chain.rounds++;
  return true;
}

/** Reads a pipeline of random keys of the chain. */
async function read(
  client: WorkloadClient,
  chain: KeyChain,
  results: PipelineResult[],
): Promise<boolean> {
  const { random } = client;
  const length = random.between(2, READS_MAX);
  const indexes = Array.from({ length }, () => random.between(0, chain.keys.length - 1));
  const result = await client.send(...indexes.map((at) => ["GET", chain.keys[at]!]));
  if (allSucceeded(result)) {
    results.push({
      chain,
      indexes,
      rounds: result.replies!.map((reply) => Number(plainReply(reply))),
    });
  }
  return true;
}

/**
 * Whether a read in the pipeline missed a write that it had to see, because an earlier read saw
 * that write or a later one.
 */
function goesBack({ chain, indexes, rounds }: PipelineResult): boolean {
  return rounds.some((round, first) => {
    const misses = (later: number, at: number): boolean => {
      const isWritten = chain.isAtomic || indexes[at]! <= indexes[first]!;
      return at > first && later < (isWritten ? round : round - 1);
    };
    // A round that was not acknowledged may have set only some of the keys.
    return round <= chain.rounds && rounds.some(misses);
  });
}

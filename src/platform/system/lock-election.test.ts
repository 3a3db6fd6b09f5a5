// Runs elections on a model of a directory, under controlled interleavings of their system calls.
import { setImmediate as settled } from "node:timers/promises";
import { expect, test } from "vitest";
import { type ElectionDirectory, runElection } from "./lock-election.ts";

interface Socket {
  isListening: boolean;
}

interface Candidate extends Socket {
  holds: boolean;
  /** Runs the pending system call. */
  step: (() => void) | null;
  /** The results so far, which determine the candidate's state. */
  history: string;
}

interface Scenario {
  readonly candidates: number;
  readonly leftovers: readonly string[];
  /** Whether a winner releases the lock, and whether any candidate may be killed at any step. */
  readonly hasExits: boolean;
}

const claimOf = (id: number): string => `LOCK.${String(id).padStart(16, "0")}`;

class Model {
  readonly files = new Map<string, Socket>();
  readonly candidates: Candidate[] = [];
  readonly #hasExits: boolean;

  constructor({ candidates, leftovers, hasExits }: Scenario) {
    this.#hasExits = hasExits;
    for (const name of leftovers) this.files.set(name, { isListening: false });
    for (let count = 0; count < candidates; count++) void this.start();
  }

  async start(): Promise<void> {
    const self: Candidate = { isListening: false, holds: false, step: null, history: "" };
    const directory = this.#viewOf(self);
    self.holds = await runElection(directory, claimOf(this.candidates.push(self)));
    if (self.holds && !this.#hasExits) return;
    if (self.holds) {
      await call(self, () => (self.holds = false));
      await directory.remove("LOCK");
    }
    await call(self, () => (self.isListening = false));
  }

  get holders(): number {
    return this.candidates.filter(({ holds }) => holds).length;
  }

  get state(): string {
    const owners = [...this.files].map(
      ([name, socket]) => name + this.candidates.indexOf(socket as Candidate),
    );
    return JSON.stringify([owners.toSorted(), this.candidates.map(({ history }) => history)]);
  }

  /** The possible next events. */
  moves(withKills = this.#hasExits): (() => void)[] {
    const running = this.candidates.filter(({ step }) => step !== null);
    const killed = { isListening: false, holds: false, step: null, history: "killed" };
    const kills = running.map((each) => () => void Object.assign(each, killed));
    return [...running.map(({ step }) => step!), ...(withKills ? kills : [])];
  }

  #viewOf(self: Candidate): ElectionDirectory {
    const { files } = this;
    const copy = (from: string, to: string) => files.has(from) && !!files.set(to, files.get(from)!);
    return {
      list: () => call(self, () => [...files.keys()].toSorted()),
      probe: (name) =>
        call(self, () => {
          if (!files.has(name)) return "missing";
          return files.get(name)!.isListening ? "live" : "dead";
        }),
      listen: async (name) => {
        await call(self, () => void files.set(name, self));
        await call(self, () => (self.isListening = true));
        self.history = "listening";
      },
      link: (from, to) => call(self, () => !files.has(to) && copy(from, to)),
      rename: (from, to) => call(self, () => copy(from, to) && files.delete(from)),
      remove: (name) => call(self, () => void files.delete(name)),
      wait: async () => {
        self.history = "listening";
        return true;
      },
    };
  }
}

function call<T>(self: Candidate, run: () => T): Promise<T> {
  return new Promise((resolve) => {
    self.step = () => {
      self.step = null;
      const result = run();
      self.history += ` ${String(result)}`;
      resolve(result);
    };
  });
}

async function play(move: () => void): Promise<void> {
  move();
  await settled();
}

/** Without exits, one candidate has won. With them, a latecomer wins whatever was left behind. */
async function checkEnd(model: Model, { hasExits }: Scenario): Promise<void> {
  if (hasExits) {
    void model.start();
    while (model.holders === 0) await play(model.moves()[0]!);
  }
  expect([model.holders, ...model.files.keys()]).toEqual([1, "LOCK"]);
}

const SCENARIOS = [[], ["LOCK"], ["LOCK", claimOf(0)]].flatMap((leftovers) =>
  [false, true].map((hasExits) => ({ leftovers, hasExits })),
);

test.each(SCENARIOS)("every interleaving of two candidates has one holder: %j", async (given) => {
  const scenario = { ...given, candidates: 2 };
  const seen = new Set<string>();
  const schedules: number[][] = [[]];
  for (const schedule of schedules) {
    const model = new Model(scenario);
    for (const choice of schedule) await play(model.moves()[choice]!);
    if (seen.has(model.state)) continue;
    seen.add(model.state);
    expect(model.holders, `schedule ${schedule.join()}`).toBeLessThanOrEqual(1);
    schedules.push(...model.moves().map((_, choice) => schedule.concat(choice)));
    if (model.moves().length === 0) await checkEnd(model, scenario);
  }
  expect(seen.size).toBeGreaterThan(100);
});

test.each(SCENARIOS)("seeded schedules of more candidates have one holder: %j", async (given) => {
  for (let seed = 1; seed <= 400; seed++) {
    let state = seed;
    const below = (end: number) => (state = (state * 48_271) % 0x7fff_ffff) % end;
    const scenario = { ...given, candidates: 3 + below(3) };
    const model = new Model(scenario);
    let most = 0;
    // A choice is repeated, so that some candidates stall while others run to their end.
    for (let choice = 0; model.moves().length > 0;) {
      if (below(3) === 0) choice = below(120);
      const moves = model.moves(given.hasExits && below(15) === 0);
      await play(moves[choice % moves.length]!);
      most = Math.max(most, model.holders);
    }
    expect(most, `seed ${seed}`).toBeLessThanOrEqual(1);
    await checkEnd(model, scenario);
  }
});

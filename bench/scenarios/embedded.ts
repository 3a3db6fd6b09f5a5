// Compares `open()` with lmdb and classic-level. Each database has its own process.
import { fork } from "node:child_process";
import { once } from "node:events";
import { pathToFileURL } from "node:url";
import { interleave, type Target } from "../measure.ts";
import { allFinished, type Run, type Scenario } from "../run.ts";
import { expectSlowSyncs, syncEnvironment } from "../servers/slow-sync.ts";

const PROGRAM = new URL("embedded-store.mjs", import.meta.url);
const WARM_UP_MS = { peer: 500, kvorum: 1_500 };

interface Calls {
  readonly method: "load" | "getSync" | "set";
  readonly callers: number;
  readonly hasSlowSyncs?: boolean;
}

/** @param library The URL of a build of Kvorum. Without it, `name` is the package to use. */
async function startStore(
  { children }: Run,
  calls: Calls,
  name: string,
  library?: string,
): Promise<Target> {
  const env = { ...process.env, ...syncEnvironment(children, calls.hasSlowSyncs) };
  const args = [library ?? name, children.lab.freshDirectory("embedded")];
  const child = fork(PROGRAM, args, { env, execArgv: [] });
  const close = (): void => void child.kill("SIGKILL");
  children.lab.onClose(close);
  const exited = once(child, "exit").then(() => Promise.reject(new Error(`${name} has exited`)));
  const reply = async (): Promise<number> =>
    Number((await Promise.race([once(child, "message"), exited]))[0]);
  const ask = (turn: Calls, ms = 0): Promise<number> => {
    child.send({ ...turn, ms });
    return reply();
  };
  await reply();
  if (calls.method === "getSync") await ask({ method: "load", callers: 1 });
  if (calls.hasSlowSyncs === true)
    await expectSlowSyncs(name, () => ask({ method: "set", callers: 1 }));
  const warmUpMs = library === undefined ? WARM_UP_MS.peer : WARM_UP_MS.kvorum;
  return { name, pids: [child.pid!], warmUpMs, driver: { run: (ms) => ask(calls, ms), close } };
}

function embedded(name: string, title: string, calls: Calls): Scenario {
  return {
    name,
    title,
    async measure(run) {
      await run.stopAll();
      const peers = ["lmdb", "classic-level"].map((peer) => startStore(run, calls, peer));
      const builds = run.contenders().map((build) => {
        const library = new URL("../dist/index.js", pathToFileURL(build.program));
        return startStore(run, calls, build.name, library.href);
      });
      return interleave(run, await allFinished([...peers, ...builds]));
    },
  };
}

const SLOW_SET = { method: "set", hasSlowSyncs: true } as const;

export const embeddedScenarios: readonly Scenario[] = [
  embedded("open-get", "`getSync`", { method: "getSync", callers: 1 }),
  embedded("open-set", "`set`, 64 callers", { method: "set", callers: 64 }),
  embedded("slow-open-set", "`set`, 64 callers, 2 ms syncs", { ...SLOW_SET, callers: 64 }),
  embedded("slow-open-set-8", "`set`, 8 callers, 2 ms syncs", { ...SLOW_SET, callers: 8 }),
];

// One run of a profile. It starts a real cluster, runs the workloads under faults, and heals the
// faults. It then checks availability, the data, the equality of the replicas and the histories.
import { mkdtempSync, renameSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { withDeadline } from "../../test/support/resp-connection.ts";
import { timeLimit } from "../../test/support/time-limit.ts";
import { outcomeOf } from "../workloads/client.ts";
import { NemesisContext } from "./context.ts";
import { CLOCK_FAULTS } from "./faults/clocks.ts";
import { RESHARDING } from "./faults/shards.ts";
import { Nemesis } from "./nemesis.ts";
import type { Settings } from "./options.ts";
import type { Profile } from "./profiles.ts";
import { checkReplicas } from "./replicas.ts";
import { print } from "./report.ts";

/** The time within which a healed cluster must acknowledge writes. */
const HEALED_MS_MAX = timeLimit(10_000);
/** Writes to enough different slots to cover all shards, unless there are many shards. */
const PROBES = Array.from({ length: 24 }, (_, at) => ["SET", `probe:${at}`, "1"]);
const PROGRESS_MS = 30_000;

/** Runs a profile and prints its report. Returns its findings and undecided checks. */
export async function runProfile(profile: Profile, settings: Settings): Promise<string[]> {
  const context = new NemesisContext(profile, settings);
  const { report, cluster, lab } = context;
  const onError = (error: Error): void => report.finding(error.stack ?? error.message);
  const onExit = (): void => void keepLogs(context);
  process.on("uncaughtException", onError).on("exit", onExit);
  const stopCounting = countCommands(context);
  await report.attempt(() => runAndCheck(profile, context));
  stopCounting();
  context.stop();
  context.clients.isClosed = true;
  await cluster.killAll();
  if (settings.keep || report.failures.length > 0)
    renameSync(lab.directory, join(keepLogs(context), "data"));
  else await Promise.all(cluster.others().map((index) => cluster.wipe(index)));
  await lab.close();
  process.off("uncaughtException", onError).off("exit", onExit);
  print(report.summary());
  return report.failures;
}

async function runAndCheck(profile: Profile, context: NemesisContext): Promise<void> {
  const { report, cluster, settings } = context;
  await cluster.form();
  const tasks = profile.tasks(context);
  for (const task of tasks) await task.prepare?.();
  report.announce("the workloads and faults start");
  const running = tasks.map(async (task) => {
    if (!(await report.attempt(() => task.run?.()))) context.stop();
  });
  const nemesis = new Nemesis(context, [
    ...profile.faults.filter((each) => each !== CLOCK_FAULTS || context.clocks !== null),
    ...(settings.shards > 1 ? [profile.resharding ?? RESHARDING] : []),
  ]);
  await report.attempt(() => profile.operator?.(context) ?? context.wait(settings.seconds * 1000));
  await nemesis.stop();
  if (profile.faults.length > 0 && nemesis.injectedCount === 0)
    report.undecided("no fault was injected");
  context.heal();
  context.stop();
  report.announce("all faults have ended");
  await checkAvailability(context);
  await withDeadline(Promise.all(running), profile.stallMs, "the workloads did not stop");
  for (const task of tasks) await report.attempt(() => task.verify?.());
  await report.attempt(() => checkReplicas(context, profile));
  await cluster.killAll();
  for (const task of tasks) await report.attempt(() => task.analyze?.());
}

async function checkAvailability({ clients, report }: NemesisContext): Promise<void> {
  const [client, sinceMs] = [clients.create(), performance.now()];
  await client.sendUntilOk(...PROBES);
  client.disconnect();
  const tookMs = Math.round(performance.now() - sinceMs);
  const text = `the healed cluster acknowledged writes after ${tookMs} ms`;
  if (tookMs > HEALED_MS_MAX) report.finding(text);
  else report.announce(text);
}

/** Counts the outcomes of all commands and prints progress, until the result is called. */
function countCommands({ clients, report }: NemesisContext): () => void {
  let total = 0;
  clients.observers.push((commands, { replies }) => {
    total += commands.length;
    for (const at of commands.keys()) {
      const reply = replies?.[at];
      const code = reply?.kind === "error" ? `, ${reply.text.split(" ")[0]}` : "";
      report.count(`commands: ${outcomeOf(reply)}${code}`);
    }
  });
  const timer = setInterval(() => report.announce(`${total} commands so far`), PROGRESS_MS);
  return () => clearInterval(timer);
}

/** Writes the timeline and the logs to a directory that outlives the run, and returns its path. */
function keepLogs({ report, cluster }: NemesisContext): string {
  const directory = mkdtempSync(join(tmpdir(), "kvorum-nemesis-"));
  writeFileSync(join(directory, "timeline.txt"), report.timeline.join("\n"));
  for (const [number, { index, program }] of cluster.processes.entries()) {
    writeFileSync(join(directory, `node-${index}-process-${number}.log`), program.output);
  }
  print(`the logs and data are in ${directory}`);
  return directory;
}

// Two long outages. One node is paused for a third of the run, and later another is down as long.
import type { NemesisContext } from "../context.ts";
import { kill, pauseNodes } from "./processes.ts";

/** The start of each outage, as a fraction of the run. Both end well before the run does. */
const OUTAGES = [
  [pauseNodes, 0.1],
  [kill, 0.55],
] as const;
const RETRY_MS = 100;

/** Injects both outages, and returns at the end of the run. */
export async function runOutages(context: NemesisContext): Promise<void> {
  const { report, cluster } = context;
  const [random, totalMs] = [context.random.fork(), context.settings.seconds * 1000];
  const startMs = performance.now();
  const waitUntil = (fraction: number): Promise<boolean> =>
    context.wait(Math.max(RETRY_MS, startMs + fraction * totalMs - performance.now()));
  let previous: number | undefined;
  for (const [inject, fraction] of OUTAGES) {
    while (context.outage === null) {
      if (!(await waitUntil(fraction))) return;
      const [index] = await context.reserve("one", random);
      if (index === undefined) continue;
      // The node must be serving when its outage starts, and not still be starting.
      if (index !== previous && (await cluster.info(index)) !== null) context.outage = index;
      else context.release([index]);
    }
    previous = context.outage;
    for (const listener of context.beforeFault) await listener(previous, totalMs / 3);
    const { what, undo } = await inject(context, [previous]);
    report.announce(`node ${previous} has an outage: ${what}`);
    await context.wait(totalMs / 3);
    await undo?.();
    report.announce(`the outage of node ${previous} has ended`);
    context.release([previous]);
    context.outage = null;
  }
  await waitUntil(1);
}

// Checks that no node's peak resident memory exceeds `--memory`.
import { readIfExists, statusBytes } from "../../../bench/proc.ts";
import type { NemesisContext, Task } from "../context.ts";

const MIB = 1024 * 1024;
const SAMPLE_MS = 1_000;

export class MemoryBound implements Task {
  readonly #context: NemesisContext;
  readonly #peakMib: number[] = [];

  constructor(context: NemesisContext) {
    this.#context = context;
    const timer = setInterval(() => this.#sample(), SAMPLE_MS);
    context.lab.onClose(() => clearInterval(timer));
    context.beforeFault.push(() => this.#sample());
  }

  analyze(): void {
    const { report, settings, cluster } = this.#context;
    const text = `the peak memory of the nodes was ${this.#peakMib.join(", ")} MiB`;
    if (this.#peakMib.every((mib) => mib > 0 && mib <= settings.memory)) report.announce(text);
    else report.finding(`${text}, with a limit of ${settings.memory} MiB`);
    const logs = cluster.processes.map(({ program }) => program.output).join("");
    for (const message of ["corrupt data: repaired", "resyncing from another replica"]) {
      report.count(`logged: ${message}`, logs.split(message).length - 1);
    }
  }

  #sample(): void {
    for (const [index, pid] of this.#context.cluster.pids.entries()) {
      const bytes = statusBytes(readIfExists(`/proc/${pid}/status`) ?? "", "VmHWM");
      this.#peakMib[index] = Math.max(this.#peakMib[index] ?? 0, Math.ceil(bytes / MIB));
    }
  }
}

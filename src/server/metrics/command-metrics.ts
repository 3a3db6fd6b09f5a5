// Metrics of commands: how many, how they ended, how long they took.
import { FAMILIES } from "../../commands/description/families.ts";
import { LatencyHistogram } from "../../observe/latency-histogram.ts";
import type { Metric, Samples } from "../../observe/metrics-text.ts";
import { STAGES } from "../../replica/operations/stage-times.ts";
import type { RespServer } from "../core/resp-server.ts";

function readStages({ node }: RespServer, samples: Samples): void {
  for (const { number, stages } of node.report.figures()) {
    stages.forEach((histograms, family) => {
      histograms?.forEach((histogram, stage) =>
        samples.addHistogram(histogram, number, FAMILIES[family]!, STAGES[stage]!),
      );
    });
  }
}

/** Commands keep a histogram each; a family's is put together when somebody asks. */
function readRuns({ commands }: RespServer, samples: Samples): void {
  const families = new Map<string, LatencyHistogram>();
  for (const { latency, description } of commands.all) {
    if (latency === null) continue;
    const family = families.get(description.group) ?? new LatencyHistogram();
    family.addAll(latency);
    families.set(description.group, family);
  }
  for (const [name, histogram] of families) samples.addHistogram(histogram, name);
}

/** Metrics of commands. */
export const commandMetrics: readonly Metric<RespServer>[] = [
  {
    name: "kvorum_commands_total",
    type: "counter",
    help:
      "Commands of clients by name: those that `ran`, and those `refused` before (wrong form, no " +
      "right, no memory). Only commands that were sent have a sample.",
    labels: ["command", "outcome"],
    read: ({ commands }, samples) => {
      for (const { name, calls, rejectedCalls } of commands.all) {
        if (calls > 0) samples.add(calls, name, "ran");
        if (rejectedCalls > 0) samples.add(rejectedCalls, name, "refused");
      }
    },
  },
  {
    name: "kvorum_error_replies_total",
    type: "counter",
    help: "Error replies by their first word (`WRONGTYPE`).",
    labels: ["code"],
    read: ({ writer }, samples) => {
      for (const [code, count] of writer.errorsByCode) samples.add(count, code);
    },
  },
  {
    name: "kvorum_command_stage_seconds",
    type: "histogram",
    help:
      "Time of commands that went through this leader's log, by family. `queue`: from when the " +
      "first of a batch was taken until the batch became a log entry. Then at the same time " +
      "`sync`: until it was durable here, and `replicate`: until a majority had it. `apply`: " +
      "until the reply was written. `total`: all of it. Reads answered at once are not in it.",
    labels: ["shard", "family", "stage"],
    read: readStages,
  },
  {
    name: "kvorum_command_run_seconds",
    type: "histogram",
    help:
      "Time that commands themselves took, by family. Commands of constant time are not timed: a " +
      "look at the clock costs as much as they do.",
    labels: ["family"],
    read: readRuns,
  },
];

// Reads the write latency from `/metrics`, for users who may not call the JSON endpoint.
import type { Bucket, StageBuckets } from "./types.ts";

const STAGE_BUCKET = /^kvorum_command_stage_seconds_bucket\{.*stage="(\w+)",le="(.+)"\} (\S+)$/gm;

/**
 * Extracts the write stage histograms from `/metrics`. Each bound occurs once per shard and command
 * family.
 */
export function bucketsOfMetrics(text: string): StageBuckets {
  const stages: Record<string, Bucket[]> = {};
  for (const [, stage, bound, count] of text.matchAll(STAGE_BUCKET)) {
    (stages[stage!] ??= []).push([bound === "+Inf" ? null : Number(bound), Number(count)]);
  }
  return stages;
}

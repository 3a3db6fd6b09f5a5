// The result of a memory analysis, and the sentences that describe it. This file has no imports, so
// that the dashboard can use it.

/** Text, or base64 for bytes that are not valid UTF-8. */
export type KeyName = string | { readonly base64: string };

/** The number and size of some keys, and how many of them were measured. */
export interface KeyUsage {
  readonly keys: number;
  readonly bytes: number;
  readonly sampledKeys: number;
}

export interface UsageGroup<Name = string> extends KeyUsage {
  readonly name: Name;
}

/** The usage of the keys that the user may see. Each list of groups adds up to the totals. */
export interface MemoryAnalysis extends KeyUsage {
  /** False if every key was measured. */
  readonly isSampled: boolean;
  /** True if the time limit ended the analysis. */
  readonly isTruncated: boolean;
  /** How many bytes of a prefix may count as other keys, because there were too many prefixes. */
  readonly prefixErrorBytes: number;
  /** The largest of the measured keys, largest first. */
  readonly largestKeys: readonly { name: KeyName; type: string; bytes: number }[];
  /** Largest first. The name is null for the smaller prefixes and the keys without one. */
  readonly prefixes: readonly UsageGroup<KeyName | null>[];
  readonly types: readonly UsageGroup[];
  readonly expiries: readonly UsageGroup[];
}

/** The labels of the expiry groups. */
export const EXPIRY_LABELS: Readonly<Record<string, string>> = {
  never: "No expiry",
  hour: "Under 1 hour",
  day: "1 to 24 hours",
  week: "1 to 7 days",
  later: "Over 7 days",
};

/** Says how exact an analysis is. */
export function exactnessOf(result: MemoryAnalysis, sizeText: (bytes: number) => string): string {
  const { isSampled, isTruncated, sampledKeys, prefixErrorBytes } = result;
  const sentences = [
    isSampled
      ? `Estimated from a sample of ${sampledKeys.toLocaleString("en")} of the keys, which can ` +
        "miss large keys. A full scan finds them."
      : "Every key was measured.",
    isTruncated && "The time limit ended the analysis, so whole groups may be missing.",
    prefixErrorBytes > 0 &&
      `There are so many prefixes that each may be up to ${sizeText(prefixErrorBytes)} larger.`,
  ];
  return sentences.filter(Boolean).join(" ");
}

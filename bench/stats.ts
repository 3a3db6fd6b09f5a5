// Statistics over benchmark rounds: medians, quantiles, and ratios of paired rounds.

/**
 * Returns the `q`-quantile of the values, by the nearest-rank method.
 *
 * @param values At least one number, in any order. The array is not modified.
 * @param q From 0 to 1. For example, 0.5 is the median's rank and 1 is the maximum.
 * @throws RangeError if `values` is empty.
 */
export function quantile(values: readonly number[], q: number): number {
  if (values.length === 0) throw new RangeError("quantile of no values");
  const sorted = values.toSorted((left, right) => left - right);
  const rank = Math.max(0, Math.ceil(q * sorted.length) - 1);
  return sorted[Math.min(rank, sorted.length - 1)]!;
}

/** Returns the middle value, or the mean of the two middle values. Throws a RangeError if empty. */
export function median(values: readonly number[]): number {
  if (values.length === 0) throw new RangeError("median of no values");
  const sorted = values.toSorted((left, right) => left - right);
  const middle = sorted.length >> 1;
  if (sorted.length % 2 === 1) return sorted[middle]!;
  return (sorted[middle - 1]! + sorted[middle]!) / 2;
}

/** Returns the ratio of each round. Rounds that are missing from either series are ignored. */
export function pairedRatios(subject: readonly number[], peer: readonly number[]): number[] {
  const rounds = Math.min(subject.length, peer.length);
  return Array.from({ length: rounds }, (_, round) => subject[round]! / peer[round]!);
}

/**
 * Returns a 95% confidence interval for the median. It uses order statistics, and so assumes
 * nothing about the distribution. With fewer than six values, it is their range and less certain.
 */
export function medianInterval(values: readonly number[]): readonly [low: number, high: number] {
  const sorted = values.toSorted((left, right) => left - right);
  const count = sorted.length;
  // `tail` is the probability that at most `rank + 1` values are below the true median.
  let term = 0.5 ** count;
  let tail = term;
  let rank = 0;
  for (; ; rank++) {
    term *= (count - rank) / (rank + 1);
    tail += term;
    if (tail > 0.025) break;
  }
  return [sorted[rank]!, sorted[count - 1 - rank]!];
}

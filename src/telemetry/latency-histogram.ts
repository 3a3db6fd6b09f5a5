// A latency histogram with buckets 9% apart, for LATENCY HISTOGRAM, INFO latencystats and metrics.
// Individual durations are not stored, and fast operations are only sampled.
import { WIDE_ZERO } from "../base/zero.ts";

/** The first bucket's upper bound in microseconds. The buckets that Redis shows double from it. */
const FIRST_BUCKET_USEC = 1.032;
const BUCKETS_PER_DOUBLING = 8;
const DOUBLINGS = 30;

/** A cumulative bucket: the number of runs that took at most `usec` microseconds. */
export interface LatencyBucket {
  readonly usec: number;
  readonly count: number;
}

/** Counts durations from 1 microsecond to 18 minutes. */
export class LatencyHistogram {
  /** Uses doubles because 32-bit counters could overflow within a day. */
  readonly #counts = new Float64Array(BUCKETS_PER_DOUBLING * DOUBLINGS + 1);
  /** The number of recorded runs. */
  count = 0;
  /** The total duration of the recorded runs. */
  sumUsec: number = WIDE_ZERO;
  /** The counts and their total at the last call of {@link packNew}. */
  #packed: Float64Array | null = null;
  #packedCount = 0;

  /**
   * Merges what the histograms have recorded since the previous call, into buckets of twice the
   * width. Returns the index of the first bucket and the counts from there on, or an empty array.
   */
  static packNew(histograms: readonly LatencyHistogram[]): number[] {
    const sums: (number | undefined)[] = [];
    for (const histogram of histograms) {
      if (histogram.count === histogram.#packedCount) continue;
      const counts = histogram.#counts;
      const packed = (histogram.#packed ??= new Float64Array(counts.length));
      for (let step = 0; step < counts.length; step++) {
        const runs = counts[step]! - packed[step]!;
        const wide = Math.ceil(step / 2);
        if (runs > 0) sums[wide] = (sums[wide] ?? 0) + runs;
      }
      packed.set(counts);
      histogram.#packedCount = histogram.count;
    }
    const first = sums.findIndex((runs) => runs !== undefined);
    return first < 0 ? [] : [first, ...Array.from(sums.slice(first), (runs) => runs ?? 0)];
  }

  /** Adds a result of {@link packNew}, which has no total duration. */
  addPacked([first = 0, ...counts]: readonly number[]): void {
    for (const [at, runs] of counts.entries()) {
      this.#counts[Math.min(2 * (first + at), this.#counts.length - 1)]! += runs;
      this.count += runs;
    }
  }

  /** Records `runs` runs that each took `usec` microseconds. */
  record(usec: number, runs: number = 1): void {
    this.count += runs;
    this.sumUsec += usec * runs;
    const doublings = usec <= FIRST_BUCKET_USEC ? 0 : Math.log2(usec / FIRST_BUCKET_USEC);
    this.#counts[Math.ceil(Math.min(doublings, DOUBLINGS) * BUCKETS_PER_DOUBLING)]! += runs;
  }

  /** Adds the counts of another histogram to this one. */
  addAll(other: LatencyHistogram): void {
    this.count += other.count;
    this.sumUsec += other.sumUsec;
    for (const [step, runs] of other.#counts.entries()) this.#counts[step]! += runs;
  }

  /**
   * Returns cumulative buckets with bounds of about 2^`first` to 2^`last` microseconds, one for
   * each power of two. `usec` has the exact bound.
   */
  powerOfTwoBuckets(first: number, last: number): LatencyBucket[] {
    const steps: LatencyBucket[] = [];
    let below = 0;
    for (let step = 0; step <= last * BUCKETS_PER_DOUBLING; step++) {
      below += this.#counts[step]!;
      if (step % BUCKETS_PER_DOUBLING !== 0 || step < first * BUCKETS_PER_DOUBLING) continue;
      steps.push({ usec: usecOf(step), count: below });
    }
    return steps;
  }

  /** Returns cumulative buckets for 1, 2, 4, ... microseconds, omitting those that add no runs. */
  steps(): LatencyBucket[] {
    return this.powerOfTwoBuckets(0, DOUBLINGS)
      .filter(({ count }, at, all) => count > (all[at - 1]?.count ?? 0))
      .map(({ usec, count }) => ({ usec: Math.floor(usec), count }));
  }

  /**
   * Returns the non-empty buckets. The counts are not cumulative, so they can be merged across
   * nodes.
   */
  rawBuckets(): [usec: number, runs: number][] {
    return [...this.#counts.entries()]
      .filter(([, runs]) => runs > 0)
      .map(([step, runs]) => [usecOf(step), runs]);
  }

  /** Returns a percentile in microseconds, rounded up to the upper bound of its bucket. */
  percentile(percent: number): number {
    const wanted = Math.ceil((this.count * percent) / 100);
    let below = 0;
    let step = -1;
    while (below < wanted) below += this.#counts[++step]!;
    return usecOf(Math.max(0, step));
  }
}

/** Returns the upper bound of a bucket in microseconds. */
function usecOf(step: number): number {
  return FIRST_BUCKET_USEC * 2 ** (step / BUCKETS_PER_DOUBLING);
}

/** The maximum number of untimed runs between two timed runs. */
const GAP_MAX = 127;
/**
 * The gap between timed runs grows by one after this many of them. An operation that has run only a
 * few times is therefore timed every time.
 */
const TIMED_PER_GAP = 8;

/**
 * Decides which runs of a fast operation to time, because reading the clock can take as long as the
 * operation itself.
 *
 * @example
 * const isTimed = sampler.isDue;
 * run();
 * if (isTimed) histogram.record(usec, sampler.countTimed(1));
 * else sampler.countUntimed(1);
 */
export class LatencySampler {
  #untimed = 0;
  #gap = 0;
  #timed = 0;

  /** Whether the next run should be timed. */
  get isDue(): boolean {
    return this.#untimed >= this.#gap;
  }

  /** Counts runs that were not timed. */
  countUntimed(runs: number): void {
    this.#untimed += runs;
  }

  /** Counts runs that were timed together. Returns how many runs the measurement represents. */
  countTimed(runs: number): number {
    const all = this.#untimed + runs;
    this.#untimed = 0;
    if (this.#gap < GAP_MAX && ++this.#timed % TIMED_PER_GAP === 0) this.#gap++;
    return all;
  }
}

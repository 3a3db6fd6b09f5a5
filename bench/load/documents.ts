// Generates the texts and vectors of the search benchmarks. Each depends only on its number.
import { randomSource, SCATTER_PRIME, zipf } from "./keys.ts";

export const DIMENSIONS = 384;
const VOCABULARY = 30_000;
const WORDS_PER_TEXT = 25;
const TOPICS = 500;
const TOPIC_WEIGHTS = [1, 0.7, 0.5];
const NOISE = 0.5;

let pickWord: ((random: number) => number) | undefined;
let topics: Float32Array[] | undefined;

function sourceOf(number: number): () => number {
  const random = randomSource(Math.imul(number + 1, SCATTER_PRIME));
  for (let count = 0; count < 4; count++) random();
  return random;
}

/** Returns words with a Zipf distribution. They are equally long, so none is another's prefix. */
export function textOf(number: number): string {
  const [random, pick] = [sourceOf(number), (pickWord ??= zipf(VOCABULARY))];
  const word = (): string => `w${pick(random()).toString(36).padStart(5, "0")}`;
  return Array.from({ length: WORDS_PER_TEXT }, word).join(" ");
}

/** Returns two words of a text, so that a query for both has a match. */
export function twoWordsOf(number: number): string {
  return [...new Set(textOf(number).split(" "))].slice(0, 2).join(" ");
}

function noise(random: () => number): Float32Array {
  const vector = new Float32Array(DIMENSIONS);
  for (let at = 0; at < DIMENSIONS; at++) vector[at] = random() / 2 ** 31 - 1;
  return vector;
}

/** Returns a unit vector that mixes a few topics with noise, so that it has near neighbors. */
export function vectorOf(number: number): Float32Array {
  topics ??= Array.from({ length: TOPICS }, (_, topic) => noise(sourceOf(-2 - topic)));
  const random = sourceOf(number);
  const vector = noise(random);
  for (const weight of TOPIC_WEIGHTS) {
    const topic = topics[random() % TOPICS]!;
    for (let at = 0; at < DIMENSIONS; at++) vector[at]! += (topic[at]! * weight) / NOISE;
  }
  let squares = 0;
  for (let at = 0; at < DIMENSIONS; at++) squares += vector[at]! * vector[at]!;
  const length = Math.sqrt(squares);
  for (let at = 0; at < DIMENSIONS; at++) vector[at]! /= length;
  return vector;
}

/** Returns the numbers of the `k` nearest of consecutive unit vectors, in plain JavaScript. */
export function plainScan(vectors: Float32Array, query: Float32Array, k: number): number[] {
  const best: { number: number; product: number }[] = [];
  for (let start = 0; start < vectors.length; start += DIMENSIONS) {
    let product = 0;
    for (let at = 0; at < DIMENSIONS; at++) product += vectors[start + at]! * query[at]!;
    if (best.length === k && product <= best[k - 1]!.product) continue;
    best.push({ number: start / DIMENSIONS, product });
    best.sort((a, b) => b.product - a.product).splice(k);
  }
  return best.map(({ number }) => number);
}

// What the scenarios of the search libraries share. `node tools/search-clients.mjs` installs them.
import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { repository } from "../../support/lab.ts";

const DIRECTORY = join(repository, ".build", "search-clients");
const TOPICS = ["cat", "dog", "fish", "bird"];

export const hasLibraries: boolean = existsSync(join(DIRECTORY, "installed.json"));

/** Loads one of the installed libraries. */
export const load: NodeJS.Require = createRequire(join(DIRECTORY, "package.json"));

/** A library that is connected and has stored its first documents. */
export interface Scenario {
  /** Checks queries over the first documents. */
  read(): Promise<void>;
  /** Stores one more document, and checks that it is found. Rounds count from 0. */
  write(round: number): Promise<void>;
  /** Checks that the documents of all rounds are there, and then deletion and expiration. */
  finish(rounds: number): Promise<void>;
  close(): Promise<unknown>;
}

/** A made-up embedding, which counts how often a text names each of four animals. */
export function embed(text: string): number[] {
  return [...TOPICS.map((topic) => text.split(topic).length - 1), 0.1];
}

export const DIMENSIONS: number = TOPICS.length + 1;

/** {@link embed} as the model that LangChain expects. */
export const embeddings = {
  embedQuery: async (text: string): Promise<number[]> => embed(text),
  embedDocuments: async (texts: string[]): Promise<number[][]> => texts.map(embed),
};

/** Connects the version of node-redis that the libraries depend on. */
export async function connectClient(url: string) {
  const client = load("redis").createClient({ url });
  await client.connect();
  return client;
}

// Finds shard splits in the logs of nodes, which are in JSON unless they go to a terminal.

/** A shard that was split off. */
export interface Split {
  readonly shard: number;
  readonly slots: number;
  /** The Unix time at which the first node created its replica. */
  readonly time: number;
}

/** Returns each split once, in the order of time. */
export function splitsIn(logs: readonly string[]): Split[] {
  const all = logs
    .flatMap((log) => log.match(/^\{.*"msg":"shard split off".*\}$/gm) ?? [])
    .map((line) => JSON.parse(line) as Split)
    .toSorted((left, right) => left.time - right.time);
  return all.filter((split) => split === all.find(({ shard }) => shard === split.shard));
}

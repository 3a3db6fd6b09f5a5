// Finds the name that a user probably meant, for messages about unknown settings and options.

const TYPOS_MAX = 2;

/** Returns the name that is closest to a mistyped one, or "" if none is close. */
export function closestOf(typed: string, names: readonly string[]): string {
  let found = "";
  // A name must have something in common with the typed one.
  let best = Math.min(TYPOS_MAX + 1, typed.length);
  for (const name of names) {
    const distance = editDistance(plain(typed), plain(name));
    if (distance >= best) continue;
    best = distance;
    found = name;
  }
  return found;
}

function plain(name: string): string {
  return name.toLowerCase().replaceAll(/[-_]/g, "");
}

/** Returns the Levenshtein distance. */
function editDistance(left: string, right: string): number {
  let row = Array.from({ length: right.length + 1 }, (_, at) => at);
  for (let at = 1; at <= left.length; at++) {
    const next = [at];
    for (let to = 1; to <= right.length; to++) {
      const changed = row[to - 1]! + (left[at - 1] === right[to - 1] ? 0 : 1);
      next.push(Math.min(row[to]! + 1, next[to - 1]! + 1, changed));
    }
    row = next;
  }
  return row[right.length]!;
}

// A simple table that can sort its rows, and hide those beyond a limit.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";

/** The value by which a cell is sorted. Null is last in both directions. */
type SortValue = string | number | null;

interface Order {
  readonly column: number;
  readonly direction: "ascending" | "descending";
}

function compare(first: readonly SortValue[], second: readonly SortValue[], order: Order): number {
  const [left = null, right = null] = [first[order.column], second[order.column]];
  if (left === right) return 0;
  if (left === null || right === null) return left === null ? 1 : -1;
  return left < right === (order.direction === "ascending") ? -1 : 1;
}

/** A column whose title starts with `#` is numeric. After `max` rows, a button shows the rest. */
export function Table({
  columns,
  rows,
  max = Infinity,
  hasCards = false,
  sortValues,
}: {
  columns: readonly string[];
  rows: readonly (readonly ComponentChildren[])[];
  max?: number;
  /** On a phone, shows each row as a card with labeled values, so that nothing is off screen. */
  hasCards?: boolean;
  /** A value for each cell. With these, a click on a title sorts by its column. */
  sortValues?: readonly (readonly SortValue[])[];
}) {
  const [isExpanded, setExpanded] = useState(false);
  const classes = columns.map((column) => (column.startsWith("#") ? "number" : undefined));
  const titles = columns.map((column) => column.replace("#", ""));
  const [order, setOrder] = useState<Order | null>(null);
  const sortBy = (column: number): void => {
    // Numbers start with the largest.
    const isDescending =
      order?.column === column ? order.direction === "ascending" : classes[column] === "number";
    setOrder({ column, direction: isDescending ? "descending" : "ascending" });
  };
  const indexes = [...rows.keys()];
  if (order && sortValues) indexes.sort((a, b) => compare(sortValues[a]!, sortValues[b]!, order));
  const hidden = isExpanded ? 0 : Math.max(0, rows.length - max);
  return (
    <>
      <div class="scroll">
        <table class={hasCards ? "cards" : undefined}>
          <thead class={sortValues && "sortable"}>
            <tr>
              {titles.map((title, at) => (
                <th
                  key={at}
                  class={classes[at]}
                  aria-sort={order?.column === at ? order.direction : undefined}
                >
                  {sortValues ? <SortButton title={title} onClick={() => sortBy(at)} /> : title}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {indexes.slice(0, rows.length - hidden).map((rowIndex) => (
              <tr key={rowIndex}>
                {rows[rowIndex]!.map((cell, at) => (
                  <td key={at} class={classes[at]} data-label={titles[at]}>
                    {cell}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {hidden > 0 && (
        <button type="button" class="more" onClick={() => setExpanded(true)}>
          Show {hidden} more
        </button>
      )}
    </>
  );
}

function SortButton({ title, onClick }: { title: string; onClick: () => void }) {
  return (
    <button type="button" class="link" onClick={onClick}>
      {title}
    </button>
  );
}

// Renders a command reply in the style of redis-cli, with a color for each type.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { isBinary, pairsOf, toDisplayLines } from "../bytes.ts";
import { formatCount } from "../format.ts";

const ITEMS_PER_PAGE = 1000;

/**
 * Renders a reply or a nested element. Nested elements have no RESP type, so their JSON type is
 * used.
 */
export function ReplyView({ type, value }: { type: string; value: unknown }) {
  if (value === null) return <pre class="value nil">(nil)</pre>;
  if (Array.isArray(value) && type !== "map") return <List items={value} isSet={type === "set"} />;
  if (type === "map" || (typeof value === "object" && !isBinary(value))) {
    return <Pairs pairs={pairsOf(value)} />;
  }
  const text = toDisplayLines(value);
  if (type === "status") return <pre class="value status">{text}</pre>;
  if (typeof value === "number" || type === "integer" || type === "double") {
    return <pre class="value number">{text}</pre>;
  }
  return <pre class={`value${isBinary(value) ? " bytes" : ""}`}>{text || '""'}</pre>;
}

/** Renders the first items, with a button for the next ones. */
function Paged<Item>(props: {
  items: readonly Item[];
  children: (shown: readonly Item[]) => ComponentChildren;
}) {
  const { items, children } = props;
  const [count, setCount] = useState(ITEMS_PER_PAGE);
  if (items.length === 0) return <pre class="value nil">(empty)</pre>;
  return (
    <div>
      {children(items.slice(0, count))}
      {items.length > count && (
        <button type="button" class="link" onClick={() => setCount(2 * count)}>
          Show more ({formatCount(items.length - count)} left)
        </button>
      )}
    </div>
  );
}

function List({ items, isSet }: { items: readonly unknown[]; isSet: boolean }) {
  return (
    <Paged items={items}>
      {(shown) => (
        <ol class="items">
          {shown.map((item, at) => (
            <li key={at}>
              <span class="place">{isSet ? "~" : at + 1}</span>
              <ReplyView type="" value={item} />
            </li>
          ))}
        </ol>
      )}
    </Paged>
  );
}

function Pairs({ pairs }: { pairs: readonly (readonly [unknown, unknown])[] }) {
  return (
    <Paged items={pairs}>
      {(shown) => (
        <dl class="pairs">
          {shown.map(([name, value], at) => (
            <div key={at}>
              <dt>{toDisplayLines(name) || '""'}</dt>
              <dd>
                <ReplyView type="" value={value} />
              </dd>
            </div>
          ))}
        </dl>
      )}
    </Paged>
  );
}

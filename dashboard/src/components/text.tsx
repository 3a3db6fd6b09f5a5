// Displays stored text safely. Bidirectional and control characters cannot affect the surrounding
// text, and long text is truncated until the user expands it.
import { useState } from "preact/hooks";
import { isBinary, toDisplayLines, toDisplayText } from "../bytes.ts";
import { formatCount } from "../format.ts";

const SHOWN_MAX = 500;

/** Shows a key name or a value. An empty string is shown as a pair of quotes. */
export function Text(props: { value: unknown; max?: number; hasLines?: boolean }) {
  const { value, max = SHOWN_MAX, hasLines = false } = props;
  const [isExpanded, setExpanded] = useState(false);
  const text = (hasLines ? toDisplayLines(value) : toDisplayText(value)) || '""';
  const isTruncated = !isExpanded && text.length > max;
  return (
    <>
      <bdi class={isBinary(value) ? "bytes" : undefined}>
        {isTruncated ? text.slice(0, max) : text}
      </bdi>
      {isTruncated && (
        <button type="button" class="link" onClick={() => setExpanded(true)}>
          … show all {formatCount(text.length)} characters
        </button>
      )}
    </>
  );
}

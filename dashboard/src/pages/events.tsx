// The Events page: the cluster events that this node has observed, with their causes and a filter.
import { useState } from "preact/hooks";
import { requestJson } from "../api.ts";
import { changeText } from "../balancer.ts";
import { formatTime } from "../format.ts";
import { Empty, LoadedView, useLoaded } from "../components/states.tsx";
import type { ClusterEvent, EventKind } from "../../../src/server/events/types.ts";
import type { BalanceReport } from "../../../src/server/report/types.ts";

const PERIOD_MS = 2000;

const KINDS: Readonly<Record<EventKind, string>> = {
  node: "Nodes",
  leader: "Leaders",
  shard: "Splits, merges and slots",
  replica: "Replica moves",
  repair: "Repairs",
  storage: "Storage",
};

function loadEvents(): Promise<readonly ClusterEvent[]> {
  return requestJson("GET", "/v1/happenings?grouped=true");
}

async function loadBalancerEvents(): Promise<readonly ClusterEvent[]> {
  const { changes } = await requestJson<BalanceReport>("GET", "/v1/cluster/shards/plan");
  return changes.map(({ atMs, change, reason }) => {
    const text = `Balancer: ${changeText(change)}. Reason: ${reason}`;
    return { atMs, level: "info", kind: "shard", text };
  });
}

function mentions({ text, reason = "", details = [] }: ClusterEvent, search: string): boolean {
  const texts = [text, reason, ...details.map((detail) => detail.text)];
  return texts.some((each) => each.toLowerCase().includes(search.trim().toLowerCase()));
}

/** Lists the events, newest first. */
export function Events() {
  const [search, setSearch] = useState("");
  const [kind, setKind] = useState("");
  // These load separately, so that the node's own events appear even if the other request fails.
  const loaded = useLoaded(loadEvents, [], PERIOD_MS);
  const balancer = useLoaded(loadBalancerEvents, [], PERIOD_MS);
  const matches = (event: ClusterEvent): boolean =>
    (kind === "problem" ? event.level !== "info" : kind === "" || event.kind === kind) &&
    mentions(event, search);
  return (
    <section class="panel">
      <header>
        <h2>Cluster events</h2>
        <span class="note">
          seen by this node since it started
          {balancer.failure === null
            ? ", and recent balancer actions"
            : `. Balancer actions are unavailable: ${balancer.failure}`}
        </span>
      </header>
      <div class="filters">
        <input
          type="search"
          data-search
          aria-label="Search events"
          placeholder="Search by node, shard or cause"
          value={search}
          onInput={(event) => setSearch(event.currentTarget.value)}
        />
        <select
          aria-label="Kind"
          value={kind}
          onChange={(event) => setKind(event.currentTarget.value)}
        >
          <option value="">All events</option>
          <option value="problem">Warnings and errors</option>
          {Object.entries(KINDS).map(([value, label]) => (
            <option key={value} value={value}>
              {label}
            </option>
          ))}
        </select>
      </div>
      <LoadedView loaded={loaded}>
        {(events) => <EventList events={[...events, ...(balancer.data ?? [])].filter(matches)} />}
      </LoadedView>
    </section>
  );
}

function EventList({ events }: { events: readonly ClusterEvent[] }) {
  if (events.length === 0) return <Empty title="No matching events" />;
  return (
    <ol class="events">
      {events
        .toSorted((left, right) => right.atMs - left.atMs)
        .map((event) => {
          // The oldest member identifies a group, so that it stays expanded while it grows.
          const { atMs, text } = event.details?.at(-1) ?? event;
          return <EventRow key={`${atMs} ${text}`} {...event} />;
        })}
    </ol>
  );
}

function EventRow({ atMs, level, text, reason, details }: ClusterEvent) {
  const title = (
    <>
      {text} {reason !== undefined && <span class="note">{reason}</span>}
    </>
  );
  return (
    <li class={level}>
      <time>{formatTime(atMs)}</time>
      <i class="dot" />
      {details === undefined ? (
        <span>{title}</span>
      ) : (
        <details>
          <summary>{title}</summary>
          {details.map((detail, at) => (
            <p key={at}>
              <time>{formatTime(detail.atMs)}</time> {detail.text}
            </p>
          ))}
        </details>
      )}
    </li>
  );
}

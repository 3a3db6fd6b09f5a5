// What happened in the cluster, as this node saw it.
import { ask } from "../api.ts";
import { clock } from "../format.ts";
import { Empty, Show, useLoaded } from "../parts/states.tsx";
import type { Happening } from "../../../src/server/report/types.ts";

const PERIOD_MS = 2000;

/** The event log, the latest first. */
export function Events() {
  const loaded = useLoaded(() => ask<readonly Happening[]>("GET", "/v1/happenings"), [], PERIOD_MS);
  return (
    <section class="panel">
      <header>
        <h2>What happened</h2>
        <span class="note">at this node since it started, the latest first</span>
      </header>
      <Show loaded={loaded}>
        {(events) =>
          events.length === 0 ? (
            <Empty title="Nothing happened yet" />
          ) : (
            <ol class="events">
              {events.map(({ atMs, level, text }, at) => (
                <li key={events.length - at} class={level}>
                  <time>{clock(atMs)}</time>
                  <i class="dot" />
                  <span>{text}</span>
                </li>
              ))}
            </ol>
          )
        }
      </Show>
    </section>
  );
}

// How the cluster is divided: its shards with their slots, and a dialog that makes them more or
// fewer.
import { useState } from "preact/hooks";
import { ask } from "../api.ts";
import { count, many, size, span } from "../format.ts";
import { Balance } from "./balance.tsx";
import { Confirm } from "./dialog.tsx";
import { type Effect, ShowEffect } from "./effect.tsx";
import { Show, useLoaded } from "./states.tsx";
import { act } from "./toast.tsx";
import type { DivisionReport, ShardShare } from "../../../src/server/report/types.ts";

const SLOTS = 16_384;
const SHARDS_MAX = 1_024;
const LOOK_MS = 1000;

/** The panel. */
export function Division() {
  const loaded = useLoaded(() => ask<DivisionReport>("GET", "/v1/cluster/shards"), [], LOOK_MS);
  const [isOpen, setOpen] = useState(false);
  return (
    <section class="panel" aria-label="Shards">
      <header>
        <h2>Shards</h2>
        <span class="grow" />
        <button type="button" onClick={() => setOpen(true)}>
          Divide…
        </button>
      </header>
      <Show loaded={loaded}>{(data) => <ShardRows {...data} />}</Show>
      {loaded.data && <Shares {...loaded.data} />}
      <Balance />
      {isOpen && (
        <SpreadDialog present={loaded.data?.shards.length ?? 1} onClose={() => setOpen(false)} />
      )}
    </section>
  );
}

function ShardRows({ movesFromMs, shards, leftMs }: DivisionReport) {
  const left = shards.reduce((sum, { comingSlots }) => sum + comingSlots, 0);
  return (
    <>
      <div class="scroll">
        <table>
          <thead>
            <tr>
              <th>Shard</th>
              <th>Leader</th>
              <th class="wide">Its slots</th>
              <th class="number">Slots</th>
              <th class="number">Keys</th>
              <th class="number">Data</th>
              <th>Under way</th>
            </tr>
          </thead>
          <tbody>
            {shards.map((shard) => (
              <tr key={shard.id}>
                <td>
                  <b>{shard.id}</b>
                </td>
                <td>{shard.leaderId === 0 ? <b class="bad">none</b> : `Node ${shard.leaderId}`}</td>
                <td>
                  <SlotBar shard={shard} />
                </td>
                <td class="number">{count(shard.slotCount)}</td>
                <td class="number">{count(shard.keys)}</td>
                <td class="number">{size(shard.bytes)}</td>
                <td>{underWay(shard)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {left > 0 && movesFromMs !== 0 && <p class="hint">{waitText(movesFromMs)}</p>}
      {leftMs !== null && <p class="hint">Slots move for about {span(leftMs / 1000)} more.</p>}
    </>
  );
}

/** On how many machines a key is, and what each node holds of what it can. */
function Shares({ copies, comingCopies, capacities }: DivisionReport) {
  const coming = comingCopies === 0 ? "" : ` On their way: ${count(comingCopies)}.`;
  return (
    <>
      <p class="hint">
        {copies === 0
          ? "Copies: each machine has all data."
          : `Copies: each key is on ${many(copies, "machine")}, where there are so many.`}
        {coming}
      </p>
      {capacities.map(({ nodeId, heldBytes, bytes, leftMs, isFilling }) => (
        <p class={isFilling ? "hint bad" : "hint"} key={nodeId}>
          Node {nodeId} holds {size(heldBytes)} of {size(bytes)}
          {leftMs === null ? "." : `; at the present rate it is full in ${span(leftMs / 1000)}.`}
        </p>
      ))}
    </>
  );
}

function waitText(movesFromMs: number | null): string {
  const time = movesFromMs === null ? "soon" : `from ${new Date(movesFromMs).toLocaleTimeString()}`;
  return `Slots move ${time} on: the cluster was in use before all nodes could do that.`;
}

function underWay({ comingSlots, goingSlots, largeSlots, leaves }: ShardShare): string {
  const parts = [
    comingSlots > 0 ? `${count(comingSlots)} to come` : "",
    goingSlots > 0 ? `${count(goingSlots)} to go` : "",
    largeSlots.length > 0 ? `${count(largeSlots.length)} too large` : "",
    leaves ? "leaves" : "",
  ];
  return parts.filter((part) => part !== "").join(", ") || "–";
}

/** The line of all slots, with those of one shard filled. */
function SlotBar({ shard: { slots, leaderId } }: { shard: ShardShare }) {
  const label = slots.map(([first, last]) => `${first} to ${last}`).join(", ") || "no slots";
  return (
    <svg class="slot-bar" viewBox={`0 0 ${SLOTS} 10`} preserveAspectRatio="none" role="img">
      <title>{label}</title>
      {slots.map(([first, last]) => (
        <rect
          key={first}
          class={leaderId === 0 ? "slot none" : `slot slot-${leaderId % 6}`}
          x={first}
          width={last - first + 1}
          height="10"
        />
      ))}
    </svg>
  );
}

function SpreadDialog({ present, onClose }: { present: number; onClose: () => void }) {
  const [wanted, setWanted] = useState(present === 1 ? 3 : present);
  const path = `/v1/cluster/shards/spread?count=${wanted}`;
  const plan = useLoaded(() => ask<Effect>("POST", `${path}&dryRun=true`), [wanted]);
  const run = (): Promise<boolean> =>
    act(`The nodes make it ${many(wanted, "shard")}`, () => ask<Effect>("POST", path));
  return (
    <Confirm
      title="Divide the cluster?"
      act="Divide"
      run={run}
      onClose={onClose}
      isAllowed={plan.failure === null && plan.data?.isPossible === true}
    >
      <p>
        Each shard has a leader of its own, so that several nodes take writes at the same time.
        Clients see no difference.
      </p>
      <label>
        Shards
        <input
          type="number"
          min="1"
          max={SHARDS_MAX}
          value={wanted}
          onInput={({ currentTarget }) => setWanted(Number(currentTarget.value))}
        />
      </label>
      <ShowEffect plan={plan} />
    </Confirm>
  );
}

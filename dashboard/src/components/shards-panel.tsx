// The Shards panel of the Cluster page: the hash slots and migration progress of each shard, and
// the dialogs for resharding and splitting.
import { useState } from "preact/hooks";
import { requestJson } from "../api.ts";
import { formatCount, pluralize, formatSize, formatDuration, formatTime } from "../format.ts";

import { Confirm } from "./dialog.tsx";
import { type DryRunResult, DryRunPreview } from "./dry-run-preview.tsx";
import { type Loaded, LoadedView, useLoaded } from "./states.tsx";
import { Table } from "./table.tsx";
import { changePhrases } from "../../../src/server/report/pending-splits.ts";
import type { ShardingReport, PlannedShardReport } from "../../../src/server/report/types.ts";

const SLOTS = 16_384;
const SHARDS_MAX = 1_024;
const SHARDS_SHOWN = 16;
const COLUMNS = ["Shard", "Hash slots (0 to 16383)", "#Slots", "#Keys", "#Data", "Migration"];

/** Lists the shards, with a button that opens the resharding dialog. */
export function ShardsPanel({ loaded }: { loaded: Loaded<ShardingReport> }) {
  const [dialog, setDialog] = useState<"reshard" | "split" | null>(null);
  const shards = loaded.data?.shards ?? [];
  const close = (): void => setDialog(null);
  return (
    <section class="panel shards" aria-label="Shards">
      <header>
        <h2>Shards</h2>
        <span class="grow" />
        <button type="button" onClick={() => setDialog("split")}>
          Split…
        </button>
        <button type="button" onClick={() => setDialog("reshard")}>
          Reshard…
        </button>
      </header>
      <LoadedView loaded={loaded}>{(data) => <ShardRows {...data} />}</LoadedView>

      {dialog === "reshard" && <ReshardDialog present={shards.length || 1} onClose={close} />}
      {dialog === "split" && <SplitDialog shards={shards} onClose={close} />}
    </section>
  );
}

function ShardRows({ movesFromMs, shards, leftMs }: ShardingReport) {
  const left = shards.reduce((sum, { comingSlots }) => sum + comingSlots, 0);
  return (
    <>
      <Table
        hasCards
        max={SHARDS_SHOWN}
        columns={COLUMNS}
        rows={shards.map((shard) => [
          <b key="id">{shard.id}</b>,
          <SlotBar key="slots" shard={shard} />,
          formatCount(shard.slotCount),
          formatCount(shard.keys),
          formatSize(shard.bytes),
          migrationText(shard, shards),
        ])}
      />
      {left > 0 && movesFromMs !== 0 && <p class="hint">{waitText(movesFromMs)}</p>}
      {leftMs !== null && (
        <p class="hint">Slot migration will finish in about {formatDuration(leftMs / 1000)}.</p>
      )}
    </>
  );
}

function waitText(movesFromMs: number | null): string {
  const time = movesFromMs === null ? "soon" : `at ${formatTime(movesFromMs)}`;
  return `Slot migration starts ${time}, because the cluster was in use before all nodes supported it.`;
}

function migrationText(shard: PlannedShardReport, shards: readonly PlannedShardReport[]): string {
  const { largeSlots, leaves } = shard;
  const parts = [
    ...changePhrases(shard, shards, formatCount),
    largeSlots.length > 0
      ? `${formatCount(largeSlots.length)} too large to migrate (split instead)`
      : "",
    leaves ? "shard is being removed" : "",
  ];
  return parts.filter((part) => part !== "").join(", ") || "–";
}

/** A bar that spans all hash slots, with those of one shard filled. */
function SlotBar({ shard: { slots } }: { shard: PlannedShardReport }) {
  const label = slots.map(([first, last]) => `${first} to ${last}`).join(", ") || "no slots";
  return (
    <svg class="slot-bar" viewBox={`0 0 ${SLOTS} 10`} preserveAspectRatio="none" role="img">
      <title>{label}</title>
      {slots.map(([first, last]) => (
        <rect key={first} class="slot" x={first} width={last - first + 1} height="10" />
      ))}
    </svg>
  );
}

function SplitDialog({
  shards,
  onClose,
}: {
  shards: readonly PlannedShardReport[];
  onClose: () => void;
}) {
  const divisible = shards.filter(({ slotCount }) => slotCount > 1);
  const [largest] = divisible.toSorted((left, right) => right.bytes - left.bytes);
  const [id, setId] = useState(largest?.id ?? 1);
  const [parts, setParts] = useState(2);
  const path = `/v1/cluster/shards/split?shard=${id}&parts=${parts}`;
  const plan = useLoaded(() => requestJson<DryRunResult>("POST", `${path}&dryRun=true`), [path]);
  const run = async (): Promise<string> => {
    await requestJson("POST", path);
    return `Started splitting shard ${id}`;
  };
  return (
    <Confirm
      title="Split a shard?"
      confirmLabel="Split"
      run={run}
      onClose={onClose}
      isAllowed={plan.failure === null && plan.data?.isPossible === true}
    >
      <p>
        Each replica divides its own data into parts with equal numbers of slots, so no slots
        migrate. The shard keeps one part.
      </p>
      <label>
        Shard
        <input
          type="number"
          min="1"
          value={id}
          onInput={({ currentTarget }) => setId(Number(currentTarget.value))}
        />
      </label>
      <label>
        Number of parts
        <input
          type="number"
          min="2"
          max={SHARDS_MAX}
          value={parts}
          onInput={({ currentTarget }) => setParts(Number(currentTarget.value))}
        />
      </label>
      <DryRunPreview plan={plan} />
    </Confirm>
  );
}

function ReshardDialog({ present, onClose }: { present: number; onClose: () => void }) {
  const [wanted, setWanted] = useState(present === 1 ? 3 : present);
  const path = `/v1/cluster/shards/spread?count=${wanted}`;
  const plan = useLoaded(() => requestJson<DryRunResult>("POST", `${path}&dryRun=true`), [wanted]);
  const run = async (): Promise<string> => {
    await requestJson("POST", path);
    return `Started resharding to ${pluralize(wanted, "shard")}`;
  };
  return (
    <Confirm
      title="Reshard the cluster?"
      confirmLabel="Reshard"
      run={run}
      onClose={onClose}
      isAllowed={plan.failure === null && plan.data?.isPossible === true}
    >
      <p>
        Each shard has its own leader, so several nodes can accept writes in parallel. The cluster
        stays online during resharding, and clients need no changes.
      </p>
      <label>
        Number of shards
        <input
          type="number"
          min="1"
          max={SHARDS_MAX}
          value={wanted}
          onInput={({ currentTarget }) => setWanted(Number(currentTarget.value))}
        />
      </label>
      <DryRunPreview plan={plan} />
    </Confirm>
  );
}

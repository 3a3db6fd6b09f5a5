// The Cluster page: nodes, replica placement, shards and the balancer. Each admin operation shows a
// dry run before it is confirmed.
import { useState } from "preact/hooks";
import { requestJson } from "../api.ts";
import type {
  ClusterReport,
  ShardingReport,
  NodeReport,
} from "../../../src/server/report/types.ts";
import { COSTLY_SPLIT } from "../../../src/server/report/health/problem.ts";
import { state } from "../live.ts";
import { Balance } from "../components/balance.tsx";
import { NodeTable } from "../components/cluster-tables.tsx";
import { SplitPrefixes } from "../components/cross-shard.tsx";
import { Confirm } from "../components/dialog.tsx";
import { type DryRunResult, DryRunPreview } from "../components/dry-run-preview.tsx";
import { ShardsPanel } from "../components/shards-panel.tsx";
import { NoState } from "../components/no-state.tsx";
import { Placement } from "../components/placement.tsx";
import { useLoaded } from "../components/states.tsx";
import { TransfersPanel } from "../components/transfers-panel.tsx";

const POLL_MS = 1000;

interface AdminAction {
  readonly title: string;
  readonly button: string;
  /** The message that is shown after the operation has succeeded. */
  readonly done: string;
  readonly method: string;
  readonly path: string;
}

const SNAPSHOT: AdminAction = {
  title: "Take a snapshot?",
  button: "Take snapshot",
  done: "Snapshot taken",
  method: "POST",
  path: "/v1/cluster/snapshot",
};
const TRANSFER_LEADERSHIP: AdminAction = {
  title: "Transfer leadership of shard 1?",
  button: "Transfer",
  done: "Leadership transferred",
  method: "POST",
  path: "/v1/cluster/transfer",
};

function transferTo({ id, host, port }: NodeReport): AdminAction {
  const title = `Make node ${id} (${host}:${port}) the leader of shard 1?`;
  return {
    ...TRANSFER_LEADERSHIP,
    title,
    button: "Make leader",
    path: `${TRANSFER_LEADERSHIP.path}?to=${id}`,
  };
}

function removal({ id, host, port }: NodeReport): AdminAction {
  const path = `/v1/cluster/nodes/${id}`;
  const title = `Remove node ${id} (${host}:${port})?`;
  return { title, button: "Remove", done: `Removed node ${id}`, method: "DELETE", path };
}

/** Shows nodes and shards, with buttons for admin operations. */
export function Cluster() {
  const [chosen, setChosen] = useState<AdminAction | null>(null);
  const now = state.value;
  if (now === null) return <NoState />;
  const { cluster } = now;
  // The transfer endpoint moves the leadership of the system shard only.
  const leader = cluster.shards[0]?.leader;
  const isSharded = cluster.shards.length > 1;
  return (
    <div class="stack">
      {now.problems.some(({ code }) => code === COSTLY_SPLIT) && <SplitPrefixes />}
      <section class="panel">
        <header>
          <h2>Nodes</h2>
          <span class="grow" />
          <button type="button" onClick={() => setChosen(SNAPSHOT)}>
            Take snapshot…
          </button>
        </header>
        <NodeTable
          cluster={cluster}
          actions={(node) => (
            <>
              {node.id === leader && node.isOnline && (
                <button type="button" class="quiet" onClick={() => setChosen(TRANSFER_LEADERSHIP)}>
                  {isSharded ? "Transfer shard 1…" : "Transfer leadership…"}
                </button>
              )}
              {node.id !== leader && node.isVoter && node.isOnline && (
                <button type="button" class="quiet" onClick={() => setChosen(transferTo(node))}>
                  {isSharded ? "Lead shard 1…" : "Make leader…"}
                </button>
              )}
              <button type="button" class="quiet" onClick={() => setChosen(removal(node))}>
                Remove…
              </button>
            </>
          )}
        />
        <AddNode />
      </section>
      <TransfersPanel />
      <Shards cluster={cluster} />
      {chosen !== null && (
        <AdminActionDialog key={chosen.path} chosen={chosen} onClose={() => setChosen(null)} />
      )}
    </div>
  );
}

function Shards({ cluster }: { cluster: ClusterReport }) {
  const loaded = useLoaded(
    () => requestJson<ShardingReport>("GET", "/v1/cluster/shards"),
    [],
    POLL_MS,
  );
  return (
    <>
      {loaded.data !== null && <Placement cluster={cluster} sharding={loaded.data} />}
      <ShardsPanel loaded={loaded} />
      <Balance capacities={loaded.data?.capacities ?? []} />
    </>
  );
}

function AddNode() {
  const join = useLoaded(() =>
    requestJson<{ readonly command: string }>("GET", "/v1/cluster/join"),
  );
  return (
    <p class="hint">
      To add a node, run <code>{join.data?.command ?? "kvorum server --join …"}</code> on the new
      host, with the same <code>KVORUM_REQUIREPASS</code> and <code>KVORUM_CLUSTER_SECRET</code> as
      the other nodes. The node joins as a learner, and can become a voter after it has caught up.
    </p>
  );
}

function AdminActionDialog({ chosen, onClose }: { chosen: AdminAction; onClose: () => void }) {
  const { title, button, done, method, path } = chosen;
  const dryRun = `${path}${path.includes("?") ? "&" : "?"}dryRun=true`;
  const plan = useLoaded(() => requestJson<DryRunResult>(method, dryRun));
  const run = async (): Promise<string> => {
    await requestJson(method, path);
    return done;
  };
  return (
    <Confirm
      title={title}
      confirmLabel={button}
      run={run}
      onClose={onClose}
      isAllowed={plan.data?.isPossible === true}
    >
      <DryRunPreview plan={plan} />
    </Confirm>
  );
}

// What operators do with nodes: each act first says what it would do.
import { useState } from "preact/hooks";
import { ask } from "../api.ts";
import type { NodeReport } from "../../../src/server/report/types.ts";
import { state } from "../live.ts";
import { NodeTable } from "../parts/cluster-tables.tsx";
import { Confirm } from "../parts/dialog.tsx";
import { type Effect, ShowEffect } from "../parts/effect.tsx";
import { Division } from "../parts/division.tsx";
import { NoState } from "../parts/no-state.tsx";
import { useLoaded } from "../parts/states.tsx";
import { act } from "../parts/toast.tsx";

interface Act {
  readonly title: string;
  readonly button: string;
  readonly method: string;
  readonly path: string;
}

const SNAPSHOT: Act = {
  title: "Take a snapshot?",
  button: "Take snapshot",
  method: "POST",
  path: "/v1/cluster/snapshot",
};
const HAND_OVER: Act = {
  title: "Hand leadership over?",
  button: "Hand over",
  method: "POST",
  path: "/v1/cluster/transfer",
};

function promotion({ id, host, port }: NodeReport): Act {
  const title = `Let node ${id} (${host}:${port}) lead?`;
  return { ...HAND_OVER, title, button: "Make leader", path: `${HAND_OVER.path}?to=${id}` };
}

function removal({ id, host, port }: NodeReport): Act {
  const path = `/v1/cluster/nodes/${id}`;
  const title = `Remove node ${id} (${host}:${port})?`;
  return { title, button: "Remove", method: "DELETE", path };
}

/** Nodes, shards and acts. */
export function Cluster() {
  const [chosen, setChosen] = useState<Act | null>(null);
  const now = state.value;
  if (now === null) return <NoState />;
  const { cluster } = now;
  return (
    <div class="stack">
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
          acts={(node) => (
            <>
              {node.leads.length > 0 && (
                <button type="button" class="quiet" onClick={() => setChosen(HAND_OVER)}>
                  Hand over…
                </button>
              )}
              {node.leads.length === 0 && node.isVoter && node.isOnline && (
                <button type="button" class="quiet" onClick={() => setChosen(promotion(node))}>
                  Make leader…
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
      <Division />
      {chosen !== null && (
        <ActDialog key={chosen.path} chosen={chosen} onClose={() => setChosen(null)} />
      )}
    </div>
  );
}

function AddNode() {
  const join = useLoaded(() => ask<{ readonly command: string }>("GET", "/v1/cluster/join"));
  return (
    <p class="hint">
      To add a node, start <code>{join.data?.command ?? "kvorum server --join …"}</code> on its
      machine, with <code>KVORUM_REQUIREPASS</code> and <code>KVORUM_CLUSTER_SECRET</code> as at the
      others. It copies the data, then votes.
    </p>
  );
}

function ActDialog({ chosen, onClose }: { chosen: Act; onClose: () => void }) {
  const { title, button, method, path } = chosen;
  const dryRun = `${path}${path.includes("?") ? "&" : "?"}dryRun=true`;
  const plan = useLoaded(() => ask<Effect>(method, dryRun));
  const run = (): Promise<boolean> => act(`${button}: done`, () => ask<Effect>(method, path));
  return (
    <Confirm
      title={title}
      act={button}
      run={run}
      onClose={onClose}
      isAllowed={plan.data?.isPossible === true}
    >
      <ShowEffect plan={plan} />
    </Confirm>
  );
}

// Where the data are besides the nodes: backups, the feed, Redis replicas, another region.
import type {
  BackupReport,
  FeedReport,
  FollowingReport,
  RedisReplicaReport,
} from "../../../src/server/report/types.ts";
import { backupAlerts, followingAlerts } from "../alerts.ts";
import { clock, count, size, span } from "../format.ts";
import { link, self, state } from "../live.ts";
import { AlertList } from "../parts/alert-list.tsx";
import { BackupTable } from "../parts/backups.tsx";
import { Icon } from "../parts/icon.tsx";
import { NoState } from "../parts/no-state.tsx";
import { Empty } from "../parts/states.tsx";
import { Table } from "../parts/table.tsx";
import { linkTo } from "../router.ts";

const REPLICA_STATES: Readonly<Record<RedisReplicaReport["state"], string>> = {
  wait_bgsave: "waits for its copy",
  send_bulk: "gets its copy",
  loading: "loads its copy",
  online: "follows",
};

/** Replicas and a followed cluster only where there are any. */
export function Backups() {
  const now = state.value;
  if (now === null) return <NoState />;
  const { backups, feed, redisReplicas, following, cluster } = now;
  const [newest] = backups;
  // An age that has stood still since the node went would reassure wrongly.
  const isLive = link.value === "live";
  return (
    <div class="stack">
      {isLive && <AlertList alerts={[...followingAlerts(now), ...backupAlerts(now)]} />}
      {isLive && newest?.isOld === false && <Newest backup={newest} />}
      <Folders backups={backups} />
      {following !== null && <Following following={following} />}
      <Feed feed={feed} node={cluster.self} />
      {redisReplicas.length > 0 && <RedisReplicas replicas={redisReplicas} node={cluster.self} />}
    </div>
  );
}

function Newest({ backup: { ageMs, timeMs } }: { backup: BackupReport }) {
  return (
    <p class="health good">
      <Icon name="check" />
      <span>
        <strong>The newest backup is {span(Math.round(ageMs / 1000))} old.</strong> It reaches up to{" "}
        {clock(timeMs)}.
      </span>
    </p>
  );
}

function Folders({ backups }: { backups: readonly BackupReport[] }) {
  // A node that was removed is not in its own report.
  const { host, port } = self.value ?? { host: "HOST", port: "PORT" };
  // A node that listens on all addresses does not know by which it is reached.
  const reached = host || location.hostname.replace(/^\[(.*)\]$/, "$1");
  return (
    <section class="panel" aria-label="Folders">
      <header>
        <h2>Folders</h2>
        <span class="note">with backups of this cluster</span>
      </header>
      {backups.length === 0 ? (
        <>
          <Empty title="There is no backup yet">
            <code>
              kvorum backup ./backup -h {reached} -p {port}
            </code>
          </Empty>
          <p class="hint">
            This takes one while all nodes serve; run it on a machine that is no node. With{" "}
            <code>--follow</code> it goes on, and every second can be restored. A password goes in{" "}
            <code>KVORUM_CLI_AUTH</code>; TLS needs <code>--tls</code>.
          </p>
        </>
      ) : (
        <>
          <BackupTable backups={backups} max={10} />
          <p class="hint">
            The cluster does not see the files: each backup tells of itself, with{" "}
            <code>--follow</code> once a minute. <code>kvorum backup DIR --list</code> shows which
            times can be restored, <code>--check</code> reads all files, and{" "}
            <code>kvorum restore DIR --to NEW</code> makes a new cluster of them.
          </p>
        </>
      )}
    </section>
  );
}

function Following({ following }: { following: FollowingReport }) {
  const { source, state: stage, timeMs, behindMs, copiedKeys, problem } = following;
  const words = {
    copying: `copies, and refuses reads: ${count(copiedKeys ?? 0)} keys so far`,
    following: problem === null ? "follows" : "held up",
    stopped: "stopped",
  };
  const behind = behindMs === null ? "–" : span(behindMs / 1000);
  return (
    <section class="panel" aria-label="Followed cluster">
      <header>
        <h2>Followed cluster</h2>
        <span class="note code">{source}</span>
      </header>
      <Table
        columns={["State", "Behind", "Data are of"]}
        rows={[[words[stage], behind, timeMs === null ? "–" : clock(timeMs)]]}
      />
      <p class="hint">
        This cluster refuses writes until <code>kvorum cluster promote</code>.
      </p>
    </section>
  );
}

function Feed({ feed: { logKeep, keptBytes, readers }, node }: { feed: FeedReport; node: number }) {
  return (
    <section class="panel" aria-label="Feed of changes">
      <header>
        <h2>Feed of changes</h2>
        <span class="note">{logKeep === null ? "off" : `at node ${node}`}</span>
      </header>
      {logKeep !== null && (
        <Table
          columns={["Kept", "Limit", "Readers"]}
          rows={[[size(keptBytes), <code key="limit">{logKeep}</code>, count(readers)]]}
        />
      )}
      <p class="hint">
        Readers of the feed, Redis replicas and a second region need changes to be kept; backups do
        not. The <a href={linkTo("settings")}>setting</a> <code>log-keep</code>{" "}
        {logKeep === null ? (
          <>
            turns that on: <code>CONFIG SET log-keep "4gb 24h"</code>
          </>
        ) : (
          "says how far back."
        )}
      </p>
    </section>
  );
}

function RedisReplicas(props: { replicas: readonly RedisReplicaReport[]; node: number }) {
  return (
    <section class="panel" aria-label="Redis replicas">
      <header>
        <h2>Redis replicas</h2>
        <span class="note">of node {props.node}</span>
      </header>
      <Table
        columns={["Address", "State", "#Unacknowledged", "#Silent for"]}
        rows={props.replicas.map(({ host, port, state: phase, lagBytes, silentMs }) => [
          <code key="address">{port === 0 ? host : `${host}:${port}`}</code>,
          REPLICA_STATES[phase],
          lagBytes === null ? "–" : size(lagBytes),
          span(Math.floor(silentMs / 1000)),
        ])}
        max={10}
      />
    </section>
  );
}

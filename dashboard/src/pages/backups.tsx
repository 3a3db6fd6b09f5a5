// The Backups page: backups, the change feed, Redis replicas and standby replication.
import type {
  BackupReport,
  FeedReport,
  StandbyReport,
  RedisReplicaReport,
} from "../../../src/server/report/types.ts";
import { formatTime, formatCount, formatSize, formatDuration } from "../format.ts";
import { connectionStatus, self, state } from "../live.ts";
import { BackupTable } from "../components/backups.tsx";
import { Icon } from "../components/icon.tsx";
import { NoState } from "../components/no-state.tsx";
import { Empty } from "../components/states.tsx";
import { Table } from "../components/table.tsx";
import { linkTo } from "../router.ts";

const REPLICA_STATES: Readonly<Record<RedisReplicaReport["state"], string>> = {
  wait_bgsave: "Waiting for a snapshot",
  send_bulk: "Receiving a snapshot",
  loading: "Loading a snapshot",
  online: "Online",
};

/** The panels for Redis replicas and the primary cluster appear only if they apply. */
export function Backups() {
  const now = state.value;
  if (now === null) return <NoState />;
  const { backups, feed, redisReplicas, following, cluster } = now;
  const [newest] = backups;
  // While the node is unreachable, the backup's age is frozen and would be falsely reassuring.
  const isLive = connectionStatus.value === "live";
  return (
    <div class="stack">
      {isLive && newest?.isOld === false && <NewestBackup backup={newest} />}
      <BackupLocations backups={backups} />
      {following !== null && <PrimaryCluster following={following} />}
      <ChangeFeedPanel feed={feed} node={cluster.self} />
      {redisReplicas.length > 0 && <RedisReplicas replicas={redisReplicas} node={cluster.self} />}
    </div>
  );
}

function NewestBackup({ backup: { ageMs, timeMs } }: { backup: BackupReport }) {
  return (
    <p class="health good">
      <Icon name="check" />
      <span>
        <strong>The newest backup is {formatDuration(Math.round(ageMs / 1000))} old.</strong> Its
        latest recovery point is {formatTime(timeMs)}.
      </span>
    </p>
  );
}

function BackupLocations({ backups }: { backups: readonly BackupReport[] }) {
  // A node that was removed is not in its own report.
  const { host, port } = self.value ?? { host: "HOST", port: "PORT" };
  // A node that listens on all addresses reports no host, so use the one in the browser's URL.
  const reached = host || location.hostname.replace(/^\[(.*)\]$/, "$1");
  return (
    <section class="panel" aria-label="Backup locations">
      <header>
        <h2>Backup locations</h2>
      </header>
      {backups.length === 0 ? (
        <>
          <Empty title="No backups yet">
            <code>
              kvorum backup ./backup -h {reached} -p {port}
            </code>
          </Empty>
          <p class="hint">
            This command takes a backup while the cluster stays online. Run it on a host outside the
            cluster. Add <code>--follow</code> for a continuous backup with point-in-time recovery
            to any second. Set <code>KVORUM_CLI_AUTH</code> if a password is required, and add{" "}
            <code>--tls</code> for TLS.
          </p>
        </>
      ) : (
        <>
          <BackupTable backups={backups} max={10} />
          <p class="hint">
            Each backup reports its own status (once a minute if it is continuous). The cluster does
            not check the files. Use <code>kvorum backup DIR --list</code> to list recovery points,{" "}
            <code>--check</code> to verify the files, and <code>kvorum restore DIR --to NEW</code>{" "}
            to restore them into a new cluster.
          </p>
        </>
      )}
    </section>
  );
}

function PrimaryCluster({ following }: { following: StandbyReport }) {
  const { source, state: stage, timeMs, behindMs, copiedKeys, problem } = following;
  const stateTexts = {
    copying: `Initial sync: ${formatCount(copiedKeys ?? 0)} keys copied. Reads are rejected.`,
    following: problem === null ? "Replicating" : "Stalled",
    stopped: "Stopped",
  };
  const behind = behindMs === null ? "–" : formatDuration(behindMs / 1000);
  return (
    <section class="panel" aria-label="Primary cluster">
      <header>
        <h2>Primary cluster</h2>
        <span class="note code">{source}</span>
      </header>
      <Table
        columns={["State", "Replication lag", "Data as of"]}
        rows={[[stateTexts[stage], behind, timeMs === null ? "–" : formatTime(timeMs)]]}
      />
      <p class="hint">
        This is a standby cluster. It rejects writes until you run{" "}
        <code>kvorum cluster promote</code>.
      </p>
    </section>
  );
}

function ChangeFeedPanel({
  feed: { logKeep, keptBytes, readers },
  node,
}: {
  feed: FeedReport;
  node: number;
}) {
  return (
    <section class="panel" aria-label="Change feed">
      <header>
        <h2>Change feed</h2>
        <span class="note">{logKeep === null ? "disabled" : `on node ${node}`}</span>
      </header>
      {logKeep !== null && (
        <Table
          columns={["Retained", "Retention limit", "Consumers"]}
          rows={[[formatSize(keptBytes), <code key="limit">{logKeep}</code>, formatCount(readers)]]}
        />
      )}
      <p class="hint">
        Change data capture (CDC), Redis replicas and standby clusters require retained changes.
        Backups do not. The <code>changefeed-retention</code>{" "}
        <a href={linkTo("settings")}>setting</a>{" "}
        {logKeep === null ? (
          <>
            enables retention: <code>CONFIG SET changefeed-retention "4gb 24h"</code>
          </>
        ) : (
          "limits their size and age."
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
        <span class="note">connected to node {props.node}</span>
      </header>
      <Table
        columns={["Address", "State", "#Unacknowledged", "#Idle for"]}
        rows={props.replicas.map(({ host, port, state: phase, lagBytes, silentMs }) => [
          <code key="address">{port === 0 ? host : `${host}:${port}`}</code>,
          REPLICA_STATES[phase],
          lagBytes === null ? "–" : formatSize(lagBytes),
          formatDuration(Math.floor(silentMs / 1000)),
        ])}
        max={10}
      />
    </section>
  );
}

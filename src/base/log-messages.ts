// The messages of the server log. Each is a fixed text that names an event, and the details go into
// log fields. Add a new message to this list and to docs/reference/log-messages.md.

/** All messages, grouped by topic. */
export const LOG_MESSAGES = [
  // Startup and shutdown
  "log recovered",
  "out of file descriptors: raise `ulimit -n`",
  "maxclients lowered to fit `ulimit -n` (LimitNOFILE)",
  "stopping",
  "leadership not transferred before shutdown",
  "shutdown timed out: no acknowledged write is lost",
  "stopped",
  "fatal error: the node is stopping",
  "worker process exited: restarting it",
  "worker process restarted",
  "worker processes have no cluster secret",
  "repeated messages suppressed",

  // Membership and leadership
  "waiting to become a member",
  "all expected nodes found: bootstrapping the cluster",
  "joined the cluster",
  "node joining",
  "node address changed",
  "membership changing",
  "request to rejoin the cluster failed",
  "this node was removed from its cluster: stop it",
  "this node was removed from its cluster: exiting to rejoin at the next start",
  "data of the removed node moved aside: joining as a new node",
  "local member list is unusable",
  "feature level in effect",
  "leadership changed",
  "clock offset too large: transferring leadership",
  "disk full: transferring leadership",
  "follower is not catching up",

  // Standby cluster
  "replicating from the primary cluster",
  "standby replication stalled",
  "standby replication stopped",
  "standby cluster promoted",

  // Connections between nodes
  "peers: unreachable",
  "peers: silent",
  "peers: refused",
  "peers: refusedByPeer",
  "peers: badFrame",
  "peers: replaced",

  // Disk and write-ahead log
  "disk full: this node cannot store writes",
  "disk full: cannot create or remove replicas",
  "disk space available: writes resumed",
  "low disk space: rejecting new data",
  "accepting new data again",
  "disk space check failed",
  "cannot read the Raft log: a lagging follower will get a snapshot",
  "this node may have lost writes that it acknowledged",
  "no leader: this node's log may be incomplete and other voters are unreachable",
  "log is complete: this node's vote counts again",
  "cannot write the run state file",
  "cannot record that the log may be incomplete: replace this node's disk",

  // Snapshots and stored values
  "snapshot saved",
  "snapshot failed",
  "sending a snapshot",
  "snapshot sent",
  "snapshot not sent",
  "snapshot skipped: another node is sending one",
  "waiting for a snapshot",
  "receiving a snapshot",
  "snapshot installed",
  "snapshot not received",
  "received snapshot not saved",
  "snapshot file not removed",
  "corrupt data: repaired",
  "corrupt data: logged writes skipped",
  "corrupt data: resyncing from another replica",
  "corrupt data: no replica can repair it, so commands that need it fail",
  "corrupt data: these keys lost their values; set or delete them",
  "corrupt data: keys discarded so that a new node can join",
  "cache may not fit into memory: lower --maxmemory or add memory",
  "cannot offload values to disk",
  "offloading to disk resumed",
  "value log garbage collection failed",
  "retained changes dropped",
  "problem during a backup to a bucket",

  // Shards
  "shard split off",
  "shard replica removed",
  "shard abandoned",
  "recovering a shard from its surviving replica",
  "held locks are not recovered",
  "the surviving replica of a shard cannot be used",
  "transferring leadership to drain this node",
  "transferring leadership to balance leaders",
  "new node waits for its share of the data",
  "balancer: rebalancing",
  "balancer: rebalancing recommended",
  "balancer: change not applied",

  // Clients, users and settings
  "administrative act",
  "client connection closed",
  "Redis replica needs a full resync",
  "protocol error from client",
  "cross-protocol request from client",
  "command failed after its reply",
  "script log message",
  "cluster setting applied",
  "cluster setting not applied",
  "requirepass has no effect: the default user has an ACL password",
  'a secret still has the example value "change me"',

  // HTTP, certificates and tracing
  "HTTP request failed",
  "HTTP logins are valid on this node only",
  "certificate expires soon",
  "certificate expired",
  "connection not accepted",
  "certificate reloaded",
  "certificate reload failed: keeping the old certificate",
  "trace collector rejected spans",
  "trace export failed: dropping spans",
  "trace export resumed",
] as const;

/** The text of one message. */
export type LogMessage = (typeof LOG_MESSAGES)[number];

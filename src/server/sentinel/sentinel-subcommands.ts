// The subcommands of SENTINEL. They only report, because Raft decides which node leads.
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { SentinelCommand, SentinelCommands } from "./command.ts";
import {
  type InstanceFields,
  masterFields,
  replicaFields,
  sentinelFields,
  sentinelIdOf,
} from "./instance-fields.ts";
import type { MasterWatch } from "./master-watch.ts";

const HELP = [
  "SENTINEL <subcommand> [<master-name>]. Subcommands are:",
  "GET-MASTER-ADDR-BY-NAME <master-name>: the host and port of the master.",
  "MASTER <master-name>: the state of the master.",
  "MASTERS: the same, as a list with one element.",
  "GET-PRIMARY-ADDR-BY-NAME, PRIMARY, PRIMARIES: other names of these three subcommands.",
  "REPLICAS <master-name>: the state of the other nodes.",
  "SENTINELS <master-name>: the state of the other Sentinels.",
  "CKQUORUM <master-name>: whether the cluster has a leader.",
  "MYID: the ID of this Sentinel.",
];

function writeFields(fields: InstanceFields, reply: ReplyWriter): void {
  const entries = Object.entries(fields);
  reply.map(entries.length);
  for (const text of entries.flat()) reply.bulkText(String(text));
}

function writeList(list: readonly InstanceFields[], reply: ReplyWriter): void {
  reply.array(list.length);
  for (const fields of list) writeFields(fields, reply);
}

/** Defines a subcommand whose only argument is the master's name. */
function aboutMaster(write: (watch: MasterWatch, reply: ReplyWriter) => void): SentinelCommand {
  return {
    arity: [3, 3],
    awaitsMaster: true,
    run({ watch }, args, reply) {
      if (args.text(2) === watch.name) write(watch, reply);
      else reply.error("ERR No such master with that name");
    },
  };
}

/** Defines a subcommand of Redis that Kvorum rejects. */
function unsupported(advice: string): SentinelCommand {
  return {
    arity: [2, Infinity],
    run(_client, args, reply) {
      reply.error(`ERR SENTINEL ${args.text(1).toUpperCase()} is not supported: ${advice}`);
    },
  };
}

const getMasterAddress: SentinelCommand = {
  arity: [3, 3],
  awaitsMaster: true,
  run(client, args, reply) {
    const { name, master } = client.watch;
    if (args.text(2) !== name) reply.nilArray();
    else if (master.isUp) {
      reply.array(2);
      reply.bulkText(master.host);
      reply.bulkText(String(master.port));
    } else {
      // Another Sentinel may know a leader. Some clients give up after a null, and the last known
      // master may be cut off too.
      client.isEnding = true;
    }
  },
};

const oneMaster = aboutMaster((watch, reply) => writeFields(masterFields(watch), reply));

const masters: SentinelCommand = {
  arity: [2, 2],
  awaitsMaster: true,
  run: ({ watch }, _args, reply) => writeList([masterFields(watch)], reply),
};

const replicas = aboutMaster((watch, reply) => {
  const list = [...watch.replicas.values()].map((replica) => replicaFields(watch, replica));
  writeList(list, reply);
});

const sentinels = aboutMaster((watch, reply) => {
  const list = watch.topology.sentinels.map((sentinel) => sentinelFields(watch, sentinel));
  writeList(list, reply);
});

const checkQuorum = aboutMaster(({ master, topology }, reply) => {
  const usable = `${1 + topology.sentinels.filter(({ isUp }) => isUp).length} usable Sentinels`;
  if (master.isUp) reply.simple(`OK ${usable}. Quorum and failover authorization can be reached`);
  else reply.error(`NOQUORUM ${usable}. This node cannot reach a leader`);
});

const configure = unsupported("a Sentinel reports only its own cluster, and has no other settings");

/** The subcommands of SENTINEL. */
export const sentinelSubcommands: SentinelCommands = new Map(
  Object.entries<SentinelCommand>({
    "get-master-addr-by-name": getMasterAddress,
    "get-primary-addr-by-name": getMasterAddress,
    master: oneMaster,
    primary: oneMaster,
    masters,
    primaries: masters,
    replicas,
    slaves: replicas,
    sentinels,
    ckquorum: checkQuorum,
    myid: {
      arity: [2, 2],
      run: ({ watch }, _args, reply) => reply.bulkText(sentinelIdOf(watch, watch.topology.self)),
    },
    help: {
      arity: [2, 2],
      run(_client, _args, reply) {
        reply.array(HELP.length);
        for (const line of HELP) reply.simple(line);
      },
    },
    failover: unsupported("run `kvorum node transfer` to change the leader"),
    monitor: configure,
    remove: configure,
    reset: configure,
    set: configure,
    config: configure,
    flushconfig: configure,
  }),
);

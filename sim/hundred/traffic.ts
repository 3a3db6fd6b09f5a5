// Measures the messages that nodes pass to their transports, by kind. The transport's own pings are
// not counted: two per peer and second, and as many responses.
import { FRAME_HEADER_BYTES } from "../../src/transport/frame.ts";
import { writePeerMessage } from "../../src/transport/peer-codec.ts";
import { ProtoWriter } from "../../src/transport/proto.ts";
import { writeRaftMessage } from "../../src/transport/raft-codec.ts";
import { SYSTEM_SHARD } from "../../src/storage/ownership.ts";
import type { LargeCluster } from "./large-cluster.ts";

/** The traffic that one node sends per second. */
export interface TrafficRate {
  messages: number;
  bytes: number;
}

/** Runs the simulation for `seconds`. Returns the rate of each node for each kind of message. */
export async function measureTraffic(
  cluster: LargeCluster,
  seconds: number,
): Promise<ReadonlyMap<string, readonly TrafficRate[]>> {
  const transports = cluster.nodes.map(({ transport }) => transport);
  const rates = new Map<string, TrafficRate[]>();
  const writer = new ProtoWriter(new Uint8Array(1024));
  const count = (kind: string, index: number): void => {
    const all = rates.get(kind) ?? transports.map(() => ({ messages: 0, bytes: 0 }));
    rates.set(kind, all);
    all[index]!.messages += 1 / seconds;
    all[index]!.bytes += (FRAME_HEADER_BYTES + writer.pos) / seconds;
    writer.pos = 0;
  };
  const restorers = transports.map((transport, index) => {
    const [send, sendRaft] = [transport.send.bind(transport), transport.sendRaft.bind(transport)];
    transport.send = (to, message) => {
      if (!send(to, message)) return false;
      writePeerMessage(message, writer);
      count(message.kind, index);
      return true;
    };
    transport.sendRaft = (to, shard, message, isOrdered) => {
      if (!sendRaft(to, shard, message, isOrdered)) return false;
      writeRaftMessage(shard, message, writer);
      count(shard === SYSTEM_SHARD ? "raft, system shard" : "raft, other shards", index);
      return true;
    };
    return () => Object.assign(transport, { send, sendRaft });
  });
  await cluster.world.advance(seconds * 1000);
  for (const restore of restorers) restore();
  return rates;
}

// Checks that the memory engine conforms to the interfaces in src/storage/values.ts and
// stream-value.ts. For strings and keys, see src/storage/shard-keyspace.slow.test.ts.
import { shardKeyspaceFactory } from "../../src/storage/testing/shard-keyspace-factory.ts";
import { describeStreams } from "./describe-streams.ts";
import { describeValues } from "./describe-values.ts";

describeValues(shardKeyspaceFactory());
describeStreams(shardKeyspaceFactory());

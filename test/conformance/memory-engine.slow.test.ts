// The memory engine keeps to the interfaces of src/keyspace/values.ts and stream-value.ts. Strings
// and keys: src/keyspace/memory/memory-keyspace.slow.test.ts.
import { memoryKind } from "../../src/keyspace/memory/testing/memory-kind.ts";
import { describeStreams } from "./describe-streams.ts";
import { describeValues } from "./describe-values.ts";

describeValues(memoryKind());
describeStreams(memoryKind());

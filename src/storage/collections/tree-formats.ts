// The entry formats of all trees of a record.
import { RecordType } from "../keyspace.ts";
import { EXPIRY_TREE_FORMAT } from "./element-expiries.ts";
import type { EntryFormat } from "./entry-cursor.ts";
import { HASH_KIND } from "./hash-collection.ts";
import { JSON_KIND } from "./json-collection.ts";
import { LIST_KIND } from "./list-collection.ts";
import { SET_KIND } from "./set-collection.ts";
import { MEMBER_FORMAT, SORTED_SET_KIND } from "./sorted-set-collection.ts";
import { STREAM_KIND } from "./stream-collection.ts";
import type { RootIndex } from "./tree-roots.ts";

const KINDS = [HASH_KIND, JSON_KIND, LIST_KIND, SET_KIND, SORTED_SET_KIND, STREAM_KIND];

/** Returns the format of the entries in one of the trees of a collection type. */
export function treeFormatOf(type: number, tree: RootIndex): EntryFormat {
  if (tree === 0) return KINDS.find((kind) => kind.type === type)!.format;
  return type === RecordType.zset && tree === 1 ? MEMBER_FORMAT : EXPIRY_TREE_FORMAT;
}

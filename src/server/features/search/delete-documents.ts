// Deletes the documents of an index for FT.DROPINDEX DD, in batches and with the caller's
// permissions.
import { searchEngine } from "../../../cluster/search/loaded-engine.ts";
import { DbError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits/limits.ts";
import { yieldToLoop } from "../../../platform/clock.ts";
import { errorCodeOf } from "../../../resp/error-replies.ts";
import { argsOf } from "../../../resp/args-builder.ts";
import { SearchError } from "../../../search/documents.ts";
import type { Session } from "../../core/session.ts";
import { LocalClient, OWNER } from "../../local-client.ts";
import type { NamedIndex } from "./catalog.ts";
import { endQuery, fetchHits } from "./run-query.ts";

const BATCH_KEYS = 500;

/**
 * @param drop Drops the index after its documents are deleted.
 * @throws DbError or SearchError with the error reply, which is `UNCERTAIN` if any may be deleted.
 */
export async function deleteDocuments(
  session: Session,
  index: NamedIndex,
  drop: () => Promise<void>,
): Promise<void> {
  const { server, state, connection } = session;
  const words = ["*", "NOCONTENT", "LIMIT", "0", `${limits.searchRowsMax}`];
  const { shardQuery } = searchEngine().parseSearch(words, index.definition);
  // A key can receive another type after the search. This read then rolls back its deletion.
  const typeCheck = index.definition.on === "HASH" ? "HLEN" : "JSON.TYPE";
  const client = new LocalClient(server, {
    remote: connection.remote,
    user: OWNER,
    isShared: true,
  });
  let hasDeleted = false;
  try {
    for (let isLast = false; !isLast;) {
      const { total, hits } = await fetchHits(session, index, "search", words, shardQuery);
      endQuery(session);
      isLast = hits.length === total;
      for (let at = 0; at < hits.length; at += BATCH_KEYS) {
        const keys = hits.slice(at, at + BATCH_KEYS).map(({ key }) => Buffer.from(key, "latin1"));
        if (session.isGone()) throw new SearchError("ERR the connection was closed");
        for (const key of keys) {
          const denial = server.users.permissionErrorFor(state.user, argsOf(["DEL", key]));
          if (denial !== null) throw new SearchError(denial);
        }
        const replies = await client.callAll(
          keys.flatMap((key) => [["MULTI", "ATOMIC"], [typeCheck, key], ["DEL", key], ["EXEC"]]),
        );
        const errors = replies.flatMap((reply) => (reply.kind === "error" ? reply.text : []));
        hasDeleted ||=
          replies.some(({ kind }) => kind === "array") ||
          errors.some((error) => errorCodeOf(error) === "UNCERTAIN");
        const failure = errors.find((error) => errorCodeOf(error) !== "WRONGTYPE");
        if (failure !== undefined) throw new SearchError(failure);
        await yieldToLoop(server.scheduler);
      }
    }
    await drop();
  } catch (error) {
    if (!(error instanceof DbError || error instanceof SearchError)) throw error;
    if (!hasDeleted && client.open) throw error;
    const outcome = "the index may still exist, and some of its documents may be deleted";
    throw new DbError("UNCERTAIN", `UNCERTAIN ${outcome}: ${error.message}`);
  } finally {
    client.close();
  }
}

// A test helper that simulates the restart of a server whose log contains users.
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { ServerTester } from "./server-tester.ts";

/** The server after its restart. */
export interface RestartedServer {
  readonly tester: ServerTester;
  /** Replays the log. Until this is called, the server has not loaded any users. */
  readonly replayLog: () => void;
}

/**
 * Creates users on one server, and then starts a second server with the same log.
 *
 * @param users The ACL SETUSER arguments of each user.
 * @param passwordBefore The `--requirepass` value of the first server.
 * @param password The `--requirepass` value of the second server.
 */
export async function restartWithUsers(
  users: readonly string[],
  passwordBefore = "",
  password = "",
): Promise<RestartedServer> {
  const before = await ServerTester.start({ password: passwordBefore });
  before.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
  const admin = before.connect();
  if (passwordBefore !== "") admin.ask(`AUTH ${passwordBefore}`);
  for (const user of users) {
    const reply = await before.replyOf(admin, `ACL SETUSER ${user}`);
    if (reply !== "+OK") throw new Error(reply);
  }
  const tester = await ServerTester.start({ password });
  tester.backend.systemIndex = -1;
  tester.backend.keyspace = before.backend.keyspace;
  const replayLog = (): void => {
    tester.backend.systemIndex = before.backend.systemIndex;
    tester.server.onApplied();
    tester.settle();
  };
  return { tester, replayLog };
}

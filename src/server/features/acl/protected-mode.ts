// Protected mode: a node without a password refuses the clients of other hosts, as Redis does.
import type { Connection } from "../../../platform/network.ts";
import { isLoopback, PROTECTED_MODE } from "../../loopback.ts";
import type { RespServer } from "../../core/resp-server.ts";
import { USERS_NOT_LOADED } from "../../core/system-data.ts";
import { areUsersLoaded } from "../../core/users.ts";

/** Implements `Users.refuses`. */
export function refuseIfProtected(server: RespServer, connection: Connection): boolean {
  const { loopbackOnly, isUnprotected } = server.node.identity;
  if (loopbackOnly || isUnprotected === true || !server.users.isOpen) return false;
  const { remote } = connection;
  if (isLoopback(remote.slice(0, remote.lastIndexOf(":")))) return false;
  // The stored rules of the default user may have a password.
  const error = areUsersLoaded(server) ? `DENIED ${PROTECTED_MODE}` : USERS_NOT_LOADED;
  connection.write(Buffer.from(`-${error}\r\n`));
  connection.end();
  return true;
}

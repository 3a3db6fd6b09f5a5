// Lists all HTTP endpoints, in the order of the reference documentation.
import type { HttpRoute } from "../route.ts";
import { adminRoutes } from "./admin.ts";
import { readChanges } from "./changes.ts";
import { channelRoutes } from "./channels.ts";
import { clusterRoutes } from "./cluster.ts";
import { commandRoutes } from "./commands.ts";
import { healthRoutes } from "./health.ts";
import { keyRoutes } from "./keys.ts";
import { listKeys } from "./listing.ts";
import { loginRoutes } from "./login.ts";
import { memoryRoute } from "./memory.ts";
import { monitoringRoutes } from "./monitoring.ts";
import { performanceRoutes } from "./performance.ts";
import { prefixRoute } from "./prefix.ts";
import { queueRoutes } from "./queues.ts";
import { shardRoutes } from "./shards.ts";
import { transferRoutes } from "./transfers.ts";
import { userRoutes } from "./users.ts";
import { openApiRoute } from "./openapi.ts";

/** The endpoints that the server registers. Add an endpoint here to serve and document it. */
export const allRoutes: readonly HttpRoute[] = [
  ...keyRoutes,
  listKeys,
  prefixRoute,
  memoryRoute,
  ...commandRoutes,
  ...channelRoutes,
  ...queueRoutes,
  readChanges,
  ...clusterRoutes,
  ...shardRoutes,
  ...transferRoutes,
  ...adminRoutes,
  ...userRoutes,
  ...performanceRoutes,
  ...loginRoutes,
  ...healthRoutes,
  ...monitoringRoutes,
  openApiRoute,
];

// Connects the S3 client to this host's clock, timers and network.
import { hostname } from "node:os";
import { authoritiesOf, proxyOf } from "../platform/system/http-environment.ts";
import type { Clock } from "../platform/clock.ts";
import { nodeClock } from "../platform/system/node-clock.ts";
import { NodeHttpClient } from "../platform/system/node-http-client.ts";
import { nodeRandom } from "../platform/system/node-random.ts";
import { nodeScheduler, pause } from "../platform/system/node-scheduler.ts";
import type { Environment } from "../s3/address.ts";
import { Bucket } from "../s3/bucket.ts";
import { SigningClient } from "../s3/signing-client.ts";

/** Sends no request yet. @throws DbError `BAD_CONFIG`. */
export function openBucket(
  url: string,
  environment: Environment,
  warn: (text: string) => void,
  clock: Clock = nodeClock,
): Bucket {
  const http = new NodeHttpClient(
    (target) => proxyOf(target, warn),
    authoritiesOf(environment, warn),
  );
  return new Bucket(url, environment, {
    clock,
    scheduler: nodeScheduler,
    random: nodeRandom,
    pause,
    client: new SigningClient(environment, { http, clock, warn }),
    processName: `process ${process.pid} on ${hostname()}`,
    warn,
  });
}

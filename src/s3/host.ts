// The platform services that the S3 client runs on. Tests supply simulated ones.
import type { Clock, Scheduler } from "../platform/clock.ts";
import type { HttpClient } from "../platform/http-client.ts";
import type { Random } from "../platform/random.ts";

/** An HTTP client that authenticates its requests. */
export interface AuthenticatedClient extends HttpClient {
  /** Discards credentials that S3 has rejected as expired. Returns whether there can be others. */
  discardCredentials(): boolean;
}

export interface S3Host {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  /** Waits, and unlike the scheduler's timers keeps the process alive. */
  readonly pause: (ms: number) => Promise<void>;
  readonly client: AuthenticatedClient;
  /** Identifies this process in the error message of a second writer. */
  readonly processName: string;
  /** Reports a problem that does not stop the work. */
  readonly warn: (text: string) => void;
}

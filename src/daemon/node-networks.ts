// Sets up a node's networks for clients and for peers, with TLS and I/O threads as configured.
import type { NodeLogReporter } from "../bootstrap/node-assembly.ts";
import { nodeClock } from "../platform/system/node-clock.ts";
import { nodeScheduler } from "../platform/system/node-scheduler.ts";
import type { Network } from "../platform/network.ts";
import { SocketThreads } from "../platform/system/io-threads/socket-threads.ts";
import { NodeThreads } from "../platform/system/node-threads.ts";
import { NodeNetwork, type NodeNetworkOptions } from "../platform/system/node-network.ts";
import { TlsCredentials } from "../platform/system/tls-credentials.ts";
import type { CertificateView } from "../server/node-view.ts";
import { CertificateWatch } from "./certificate-watch.ts";
import type { ServerConfig } from "./config/server-config.ts";

// This path also works from the bundle, whose directory is next to those of the compiled modules.
const ioThreadScript = new URL("../platform/system/io-threads/run.js", import.meta.url);

/** How often the certificate files are checked for changes. */
const REFRESH_MS = 10_000;

/**
 * The peer port leaves only this fraction of the reserved file descriptors free, while the client
 * port leaves all of them free.
 */
const PEERS_SPARE = 0.5;

/** A node's networks, with the TLS credentials that they use. */
export interface NodeNetworks {
  readonly clients: Network;
  readonly peers: Network;
  /** The credentials for the HTTP port. Null without TLS. */
  readonly credentials: TlsCredentials | null;
  /** Returns the expiration times of the certificates. */
  readonly certificates: () => readonly CertificateView[];
}

/**
 * Creates the networks. With TLS, it loads the certificate files and reloads them when they change.
 *
 * @param report Receives successful and failed certificate reloads.
 * @param onFatal Called if an I/O thread exits.
 * @throws DbError `BAD_CERTIFICATE`.
 */
export function openNetworks(
  { ioThreads, port: sharedPort, tls, ipv6Only }: ServerConfig,
  report: NodeLogReporter,
  onFatal: (error: Error) => void,
): NodeNetworks {
  const threads =
    ioThreads === 0 ? null : new SocketThreads(ioThreads, new NodeThreads(ioThreadScript), onFatal);
  const onAcceptError = ({ message: reason }: Error): void =>
    report("warn", "connection not accepted", { reason });
  const open = (given: NodeNetworkOptions): Network => {
    const options = { ...given, ipv6Only, onAcceptError };
    return threads?.open(options) ?? new NodeNetwork(options);
  };
  if (tls === null) {
    const peers = open({ reservedShare: PEERS_SPARE });
    // The workers of one host all listen on the same client port.
    return { clients: open({ sharedPort }), peers, credentials: null, certificates: () => [] };
  }
  const credentials = new TlsCredentials(tls.clients);
  const peerCredentials = tls.peers === null ? null : new TlsCredentials(tls.peers);
  const watch = new CertificateWatch(credentials, peerCredentials, report);
  const refreshCertificates = (): void => {
    for (const each of [credentials, peerCredentials]) {
      try {
        if (each?.refresh() === true) report("info", "certificate reloaded", {});
      } catch (error) {
        report("error", "certificate reload failed: keeping the old certificate", {
          error: error instanceof Error ? error.message : String(error),
        });
      }
    }
    watch.check(nodeClock.wallMs());
    nodeScheduler.after(REFRESH_MS, refreshCertificates);
  };
  refreshCertificates();
  return {
    clients: open({
      sharedPort,
      tls: { credentials, isMutual: tls.authClients, namesUsers: tls.namesUsers },
    }),
    peers: open({
      reservedShare: PEERS_SPARE,
      tls:
        peerCredentials === null
          ? undefined
          : { credentials: peerCredentials, isMutual: true, namesUsers: false },
    }),
    credentials,
    certificates: () => watch.expirations,
  };
}

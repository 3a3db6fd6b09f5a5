// The TLS parameters of CONFIG GET. All of them are fixed at startup.
import type { RespServer } from "../core/resp-server.ts";
import { fixed, type Parameter } from "./parameter.ts";

/** The name, summary and default value of each setting. */
const SETTINGS = [
  ["tls-cert-file", "Certificate of this node.", ""],
  ["tls-key-file", "Private key for tls-cert-file.", ""],
  [
    "tls-ca-cert-file",
    "Certificate authority (CA) that verifies the certificates of other nodes and clients.",
    "",
  ],
  ["tls-auth-clients", "Whether clients must present a certificate (mutual TLS).", "no"],
  [
    "tls-auth-clients-user",
    "With CN, a client is authenticated as the user named in its certificate's common name.",
    "no",
  ],
  ["tls-peer-cert-file", "Separate certificate for traffic between nodes.", ""],
  ["tls-peer-key-file", "Private key for tls-peer-cert-file.", ""],
  ["tls-peer-ca-cert-file", "Separate CA that verifies the certificates of other nodes.", ""],
] as const;

/**
 * Creates a parameter that is derived from the TLS settings. It can be set only to its current
 * value, which keeps scripts working that set what they expect.
 */
function derived(name: string, summary: string, get: Parameter["get"]): Parameter {
  const why = "TLS can only be enabled at startup, for all ports, with --tls-cert-file";
  return {
    name,
    summary,
    get,
    ignoresChanges: true,
    prepare: (server, text) => (text.toLowerCase() === get(server) ? () => null : why),
  };
}

const usesTls = ({ node }: RespServer): string => (node.identity.clientsUseTls ? "yes" : "no");

export const tlsParameters: readonly Parameter[] = [
  ...SETTINGS.map(([name, summary, defaultValue]) =>
    fixed(name, summary, ({ node }) => node.identity.tlsSettings[name] ?? defaultValue),
  ),
  derived("tls-port", "The client port if TLS is enabled, otherwise 0.", ({ node }) =>
    String(node.identity.clientsUseTls ? node.identity.port : 0),
  ),
  derived("tls-cluster", "Whether traffic between nodes uses TLS.", usesTls),
  derived("tls-replication", "Whether replication between nodes uses TLS.", usesTls),
];

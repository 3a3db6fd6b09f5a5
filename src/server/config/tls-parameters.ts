// What CONFIG GET tells of TLS: all of it is settled when the node starts.
import type { RespServer } from "../core/resp-server.ts";
import { fixed, type Parameter } from "./parameter.ts";

/** Settings by their names, with what they are when nobody gives them. */
const SETTINGS = [
  ["tls-cert-file", "Certificate of this node.", ""],
  ["tls-key-file", "File of its private key.", ""],
  ["tls-ca-cert-file", "Who signs the certificates of other nodes, and of clients.", ""],
  ["tls-auth-clients", "Whether clients must show a certificate.", "no"],
  ["tls-auth-clients-user", "CN: who shows a certificate is the user of its common name.", "no"],
  ["tls-peer-cert-file", "Another certificate to show to other nodes.", ""],
  ["tls-peer-key-file", "File of its private key.", ""],
  ["tls-peer-ca-cert-file", "Who signs those of other nodes, when not as for clients.", ""],
] as const;

/** One that follows from the settings; scripts that set what they expect may set just that. */
function following(name: string, summary: string, get: Parameter["get"]): Parameter {
  const why = "TLS is switched on at the start, for all ports, by --tls-cert-file";
  return {
    name,
    summary,
    get,
    prepare: (server, text) => (text.toLowerCase() === get(server) ? () => null : why),
  };
}

const usesTls = ({ node }: RespServer): string => (node.identity.clientsUseTls ? "yes" : "no");

/** All of them. */
export const tlsParameters: readonly Parameter[] = [
  ...SETTINGS.map(([name, summary, standard]) =>
    fixed(name, summary, ({ node }) => node.identity.tlsSettings[name] ?? standard),
  ),
  following("tls-port", "The port for clients where it speaks TLS, else 0.", ({ node }) =>
    String(node.identity.clientsUseTls ? node.identity.port : 0),
  ),
  following("tls-cluster", "Whether nodes speak TLS with each other.", usesTls),
  following("tls-replication", "The same.", usesTls),
];

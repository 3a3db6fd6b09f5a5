// Generates docs/reference/redis-conf.md from the table of directives.
import { expect, test } from "vitest";
import { directiveNames, type DirectiveRule, directiveRules } from "./directives.ts";

function table(heading: string, selects: (rule: DirectiveRule) => boolean): string {
  const rows = directiveRules
    .filter(selects)
    .map(({ names, text }) => `| \`${names.split(/\s+/).join("`, `")}\` | ${text} |`);
  return [`| Directives | ${heading} |`, "| --- | --- |", ...rows].join("\n");
}

const PAGE = `# Redis configuration

<!-- Generated. To update: npx vitest run src/daemon/config/redis --update -->

Kvorum reads the configuration of Redis 7.0 to 8.8 and of Valkey 9.1. Each directive is also a flag.

\`\`\`sh
kvorum config print redis.conf      # check the file, and show the resulting settings
kvorum server redis.conf --port 7000
kvorum server --dir /data --appendonly yes --save 60 1
\`\`\`

The file can also have [Kvorum's settings](configuration.md), such as \`engine disk\`. An unknown
directive is an error. Flags override the environment, which overrides the file. The argument \`-\`
reads directives from standard input, after the file. In the container image, \`redis-server\` and
\`valkey-server\` start a node with \`cluster-enabled no\` as the default, and print Redis's line
\`Ready to accept connections\`.

If the command line has a password, the process list shows only \`kvorum server\` once the node has
read it. A shell or wrapper that stays running still shows its own arguments.

## Access from other hosts

Unlike Redis, a node also opens a peer port and an HTTP port on the addresses of \`bind\`. HTTP has
the same users and TLS settings as the client port, and \`http no\` turns it off. If \`bind\` has a
non-loopback address, a single node serves other hosts as follows:

| Settings | Redis clients | HTTP | Other nodes |
| --- | --- | --- | --- |
| None | Refused with \`DENIED\` | Only probes | No |
| \`protected-mode no\` | Served without a password | Only probes | No |
| A password for the default user | Served | Served | No |
| \`requirepass\` and a cluster secret | Served | Served | Can join |

The probes are \`/livez\`, \`/readyz\` and, with \`metrics-open yes\`, \`/metrics\`. A node that has
\`--join\` or other members does not start without \`requirepass\` and a cluster secret. With both,
or on loopback, a node also opens a [cluster port](redis-differences.md#redis-cluster-clients).

## Data files

Kvorum never updates or deletes Redis's RDB and AOF files. If a new node finds them, it
exits and explains how to [import them](../guides/migration.md#import-from-files).

With \`import-redis-data yes\`, a single node imports them at its first start, before it opens its
ports. Stop Redis first: the node does not start if its port is in use or, on Linux, if it sees a
Redis process in the directory.
The node prefers the AOF with \`appendonly yes\`, and otherwise the RDB
file. If any data cannot be imported, it does not start. An interrupted import starts again.

After the import, the node moves the files into the subdirectory \`former-redis-files\`, so that a
backup job fails instead of copying old data. To return to Redis with that data, move them back. If
files of Redis appear later, the node does not start until you move them away.

A node always stores its data on disk. Only \`kvorum redis-server --save ""\`, without
\`appendonly yes\`, uses a temporary directory and deletes it on exit, so that each server of a
test starts empty. That does not apply with \`dir\`, \`data\`, \`join\`, \`bootstrap-expect\` or
\`import-redis-data\`, or in the container image.

## Background

With \`daemonize yes\`, the command returns when the node is ready, or after 10 seconds. It fails if
the node exits before that. The node writes \`pidfile\`, and logs to \`logfile\` or else to
\`kvorum.log\` in its data directory. \`kvorum server\` ignores this line in a file, but not the
flag. The node also stays in the foreground with \`supervised systemd\`, and as the first process
of a container.

## Users

Before a node serves data, it stores the users of \`user\` and \`aclfile\` on all nodes. The output
of \`ACL LIST\` is a valid ACL file. Give all nodes the same definitions, or give them to only one.

- To apply a changed file, restart a node. \`ACL LOAD\` and \`ACL SAVE\` are not supported.
- A changed definition replaces the user. Until then, changes by \`ACL SETUSER\` and \`ACL DELUSER\`
  stay in effect, even after a restart.
- A node whose definitions have not changed since its last start stores nothing. Neither does a new
  node with definitions that the cluster has already replaced.
- If you remove a definition from the file, its user is deleted, but \`default\` keeps its rules.
  If you switch to a TOML file, all users stay.
- \`user default on nopass\` does not disable \`requirepass\`. A different password in that line is
  an error.
- Valkey's \`db=\` and \`resetdbs\` are rejected, because users can access all databases.
- Categories include [Kvorum's own commands](server-commands.md), such as \`KV.CHANGES\`.
  Key patterns [apply to them too](../operations/security.md#commands-that-use-all-keys).

## Translated directives

${table("Effect", (rule) => rule.translate !== undefined)}

## Rejected directives

The node does not start, unless the value asks for nothing that Kvorum lacks, as in
\`import-mode no\` or \`replicaof no one\`.

${table("Replacement", (rule) => rule.rejectedUnless !== undefined)}

## Ignored directives

The server log lists them in one line.

${table("Reason", (rule) => (rule.translate ?? rule.rejectedUnless) === undefined)}
`;

test("each directive has one rule", () => {
  expect(directiveRules.flatMap(({ names }) => names.split(/\s+/))).toEqual(directiveNames);
});

test("the reference page is up to date", async () => {
  await expect(PAGE).toMatchFileSnapshot("../../../../docs/reference/redis-conf.md");
});

// The commands and categories of Redis and Valkey that Kvorum does not have. ACL rules may name
// them, so that existing users load. Any other unknown name is probably a typing error.

const NAMES: ReadonlySet<string> = new Set(
  `@array @bloom @cms @cuckoo @tdigest @timeseries @topk
  arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset
  arnext arop arring arscan arseek arset client|import-source clusterscan
  cluster|cancelslotmigrations cluster|count-failure-reports cluster|flushslot
  cluster|getslotmigrations cluster|migrateslots cluster|migration cluster|syncslots commandlog
  commandlog|get commandlog|help commandlog|len commandlog|reset hotkeys|start hotkeys|stop migrate
  module|load module|loadex module|unload restore-asking script|debug trimslots vadd vcard vdim
  vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim`.split(/\s+/),
);
/** The commands of the modules that are distributed with Redis 8. */
const MODULE_COMMAND = /^(bf|cf|cms|ft|tdigest|topk|ts)\.[\w|]+$/;

/** @param name A lowercase command, `command|subcommand` or `@category`. */
export function isAbsentCommand(name: string): boolean {
  return NAMES.has(name) || MODULE_COMMAND.test(name);
}

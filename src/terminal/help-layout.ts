// The layout of `--help`. A long flag gets a line of its own, so that descriptions stay wide
// enough.
import { Help, type HelpConfiguration } from "commander";

/** The maximum width of the flag column, which leaves enough of 80 columns for the description. */
const TERM_CHARACTERS_MAX = 24;

/** The argument for commander's `configureHelp`. Subcommands inherit it. */
export const helpLayout: HelpConfiguration = {
  commandDescription(command) {
    const summary = command.summary();
    if (command.description() !== "" || summary === "") return command.description();
    return `${summary[0]!.toUpperCase()}${summary.slice(1)}.`;
  },
  padWidth(command, helper) {
    return Math.min(TERM_CHARACTERS_MAX, Help.prototype.padWidth.call(helper, command, helper));
  },
  formatItem(term, termWidth, description, helper) {
    const format = (name: string): string =>
      Help.prototype.formatItem.call(helper, name, termWidth, description, helper);
    return term.length <= termWidth ? format(term) : `  ${term}\n${format("")}`;
  },
};

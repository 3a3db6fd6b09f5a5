// Operates the Keys page as a user would.
import { setTimeout as pause } from "node:timers/promises";
import type { Locator, Page } from "playwright-core";

/** The controls of the Keys page. */
export class KeysPage {
  readonly page: Page;
  readonly details: Locator;
  readonly dialog: Locator;
  readonly #url: string;

  constructor(page: Page, url: string) {
    this.page = page;
    this.details = page.getByRole("region", { name: "Key details" });
    this.dialog = page.getByRole("dialog");
    this.#url = url;
  }

  async open(query: string): Promise<void> {
    await this.page.goto(`${this.#url}/#/keys?${query}`);
  }

  button(name: string, within: Locator | Page = this.page): Locator {
    return within.getByRole("button", { name, exact: true });
  }

  field(label: string, within: Locator = this.details): Locator {
    return within.getByLabel(label, { exact: true });
  }

  row(cell: string): Locator {
    const has = this.page.getByRole("cell", { name: cell, exact: true });
    return this.details.getByRole("row").filter({ has });
  }

  async seen(text: string | RegExp): Promise<void> {
    await this.page.getByText(text).first().waitFor();
  }

  /** Opens the editor of the row that has this cell, and replaces the text of one column. */
  async edit(cell: string, label: string, text: string): Promise<void> {
    await this.button("Edit", this.row(cell)).click();
    await this.field(label).fill(text);
  }

  /** Saves a row, and waits until its editor has closed. */
  async saveRow(): Promise<void> {
    await this.button("Save").click();
    await this.button("Save").waitFor({ state: "detached" });
  }

  /** Opens the bulk dialog, and counts the keys that are to be deleted. */
  async countForDeletion(prefix: string): Promise<void> {
    await this.button("Bulk action").click();
    await this.dialog.getByLabel("Key prefix").fill(prefix);
    await this.dialog.getByRole("combobox").selectOption("delete");
    await this.button("Count").click();
  }

  /** Clicks twice at one position, whatever is there the second time. */
  async doubleClick(target: Locator, gapMs: number): Promise<void> {
    const { x, y, width, height } = (await target.boundingBox())!;
    const click = (): Promise<void> => this.page.mouse.click(x + width / 2, y + height / 2);
    await Promise.all([click(), pause(gapMs).then(click)]);
  }

  async paste(target: Locator, text: string): Promise<void> {
    await this.page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
    await target.focus();
    await this.page.evaluate(`navigator.clipboard.writeText(${JSON.stringify(text)})`);
    await this.page.keyboard.press("ControlOrMeta+V");
  }
}

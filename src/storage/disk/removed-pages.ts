// A ring buffer with the locations of the pages that writes have replaced most recently. A replica
// often finds that a page is corrupt only when a write needs it, and by then the other replicas
// have applied that write. Their files still contain the old page for a while.
import { limits } from "../../base/limits/limits.ts";
import type { StoredPage } from "../collections/page-handles.ts";

const WORDS = 4;

export class RemovedPages {
  /** The checksum, file, offset and length of each page. It is allocated on first use. */
  #words = new Uint32Array(0);
  #next = 0;

  add({ checksum, file, offset, length }: StoredPage): void {
    if (this.#words.length === 0) this.#words = new Uint32Array(limits.replacedPagesMax * WORDS);
    const [words, at] = [this.#words, this.#next];
    words[at] = checksum;
    words[at + 1] = file;
    words[at + 2] = offset;
    words[at + 3] = length;
    this.#next = (at + WORDS) % words.length;
  }

  /** Returns the pages with a checksum. Their files may have been deleted. */
  find(checksum: number): StoredPage[] {
    const words = this.#words;
    const found: StoredPage[] = [];
    for (let at = 0; at < words.length; at += WORDS) {
      if (words[at] !== checksum || words[at + 1] === 0) continue;
      found.push({
        checksum,
        file: words[at + 1]!,
        offset: words[at + 2]!,
        length: words[at + 3]!,
      });
    }
    return found;
  }
}

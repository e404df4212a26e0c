// Writes the page's address, and finds out whether a link has lost its end.

export const INCOMPLETE = "This link is incomplete: copy all of it again.";

// The number of digits in the fingerprint of a run.
const FINGERPRINT = 16;

/**
 * The hash of a link. It begins with the length of the rest, because a shorter rest may describe another run.
 * @param {string} query
 */
export const sealed = (query) => `#length=${query.length}&${query}`;

/**
 * The query in a hash, without the length. Throws if the link was cut short.
 * @param {string} hash
 */
export function unsealed(hash) {
  const [, length, query] = /^#?(?:length=(\d*)&?)?(.*)$/s.exec(hash) ?? [];
  const lacksEnd = length !== undefined && (query === "" || query.length < Number(length));
  const print = new URLSearchParams(query).get("run");
  if (lacksEnd || (print !== null && print.length < FINGERPRINT)) throw new Error(INCOMPLETE);
  return query;
}

// Browsers refuse to change the address much more often than once in so many milliseconds.
const PAUSE = 350;

// Keeps the address up to date with what the page shows.
export class AddressBar {
  /** @param {() => string | null} shown The hash of the view, or null if the address must stay. */
  constructor(shown) {
    this.shown = shown;
    this.known = location.hash;
    this.written = -PAUSE;
    this.waits = false;
  }

  // Takes the present address as the view's address.
  adopt() {
    this.known = location.hash;
  }

  update() {
    const hash = this.shown();
    // Another address is a link that the page has not opened yet.
    if (this.waits || hash === null || hash === location.hash || location.hash !== this.known) return;

    const early = this.written + PAUSE - performance.now();
    if (early > 0) {
      this.waits = true;
      setTimeout(() => {
        this.waits = false;
        this.update();
      }, early);
      return;
    }

    history.replaceState(null, "", hash);
    this.written = performance.now();
    this.adopt();
  }
}

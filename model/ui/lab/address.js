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
 * The query in a hash, without the length. Throws if the link was cut short, or names no valid moment.
 * @param {string} hash
 */
export function unsealed(hash) {
  const [, length, rest] = /^#?(?:length=(\d*)&?)?(.*)$/s.exec(hash) ?? [];
  // In a text, punctuation may follow a link. No query ends in it.
  const query = rest.replace(/([).,;:!?\]'*]|%3E|%22)+$/, "");
  const lacksEnd = length !== undefined && (query === "" || query.length < Number(length));

  const parts = new URLSearchParams(query);
  const [print, time, rule] = [parts.get("run"), parts.get("t"), parts.get("rule")];
  if (lacksEnd || (print !== null && print.length < FINGERPRINT)) throw new Error(INCOMPLETE);
  if (time !== null && !/^\d+(\.\d+)?$/.test(time)) throw new Error(`The link says t="${time}"; t is a time in milliseconds.`);
  if (rule !== null && rule !== "on") throw new Error(`The link says rule="${rule}"; it can only say rule=on.`);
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

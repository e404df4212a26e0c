// Shows one caption at a time, next to the server that it is about.

import { CRAMPED, el, marked } from "./dom.js";

export class Caption {
  // `ring` knows the free space beside each server.
  constructor(ring, why) {
    this.ring = ring;
    this.why = why;
    this.text = el("span", {});
    this.button = el("button", { type: "button", class: "why", onclick: () => this.why(this.beat) }, "Why?");
    this.root = el("div", { class: "caption", hidden: true }, this.text, " ", this.button);
  }

  show(beat) {
    if (beat === this.beat) return;
    this.beat = beat;
    this.root.hidden = !beat;
    this.ring.caption = null;
    if (!beat) return;
    this.text.replaceChildren(...marked(beat.text).flat());
    this.root.dataset.tone = beat.tone;
    this.button.hidden = !beat.why;
    this.button.setAttribute("aria-label", `Why? ${beat.text}`);
    this.place();
  }

  // Places the caption in the free space beside its server, within the picture.
  place() {
    if (!this.beat) return;
    const free = this.ring.beside(this.beat.server);
    const picture = this.ring.root.getBoundingClientRect();
    const scale = picture.width / this.ring.width;
    const { style } = this.root;
    // A caption about the whole cluster points to no server.
    this.root.dataset.side = this.beat.server === null ? "none" : free.side;
    style.left = `${free.left * scale}px`;
    style.width = `${free.width * scale}px`;
    const high = this.root.offsetHeight;
    const wished = free.side === "above" ? free.y * scale - high : free.side === "below" ? free.y * scale : free.y * scale - high / 2;
    const top = Math.max(0, Math.min((free.bottom ?? this.ring.height) * scale - high, wished));
    style.top = `${top}px`;
    // In a narrow window, the caption stands below the picture. Elsewhere the labels of messages avoid it.
    this.ring.caption = CRAMPED.matches ? null
      : { x: free.left + free.width / 2, y: (top + high / 2) / scale, width: free.width, height: high / scale };
    // The point of the caption shows to the server.
    const point = free.side === "above" || free.side === "below" ? (free.x - free.left) * scale : free.y * scale - top;
    style.setProperty("--point", `${Math.round(point)}px`);
  }
}

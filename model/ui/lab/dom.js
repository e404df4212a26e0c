// Creates elements, and formats numbers for people.

const SVG = "http://www.w3.org/2000/svg";

function fill(node, attributes, children) {
  for (const [name, value] of Object.entries(attributes || {})) {
    if (name.startsWith("on")) node.addEventListener(name.slice(2), value);
    else if (value === true) node.setAttribute(name, "");
    else if (value !== false && value !== null && value !== undefined) node.setAttribute(name, value);
  }
  node.append(...children.flat(Infinity).filter((child) => child !== null && child !== undefined && child !== false));
  return node;
}

// Creates an HTML element.
export function el(tag, attributes, ...children) {
  return fill(document.createElement(tag), attributes, children);
}

// Creates an SVG element.
export function svg(tag, attributes, ...children) {
  return fill(document.createElementNS(SVG, tag), attributes, children);
}

export const byId = (id) => document.getElementById(id);

// Sets a text only if it changes. Otherwise a screen reader would repeat it.
export function say(node, text) {
  if (node.textContent !== text) node.textContent = text;
}

// A text in which `code` is marked with backticks.
export function marked(text) {
  return text.split("`").map((part, i) => (i % 2 ? el("code", {}, part) : part));
}

// Like `say`, for a text in which `code` is marked.
export function sayMarked(node, text) {
  if (node.textContent !== text.replaceAll("`", "")) node.replaceChildren(...marked(text));
}

// Rounds like the engine.
export const seconds = (micros) => `${(Math.round(micros / 1e4) / 100).toFixed(2)} s`;

export const narrow = () => matchMedia("(max-width: 699px)").matches;
// Matches where a cluster has no room for a caption beside its servers.
export const CRAMPED = matchMedia("(max-width: 1099px)");
export const calm = () => matchMedia("(prefers-reduced-motion: reduce)").matches;

export const name = (server) => `n${server}`;

// The real systems that had a bug, or else the source of the broken rule. The codes of the list in
// docs/audit/known-bugs.md are left out.
export function origin(bugs) {
  const places = bugs.split(", ").map((it) => it.replace(/^[A-Z]\d+( |$)/, "")).filter(Boolean);
  const real = places.some((it) => !/^(thesis|rule|operator) /.test(it));
  return `${real ? "Seen in" : "Source:"} ${places.join(", ")}`;
}

// The index of the last element at or before this time, in a list that is sorted by `key`; -1 if
// there is none.
export function indexAt(list, time, key = "at") {
  let [low, high] = [0, list.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (list[middle][key] <= time) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

// Shows a message above the page, or none without parts.
export function notify(...parts) {
  byId("message").replaceChildren(...parts);
  byId("message").hidden = parts.length === 0;
}

export const STOPPED = "The lab does not answer. Start quorate-model lab again, or check your network.";

// The timer of the next attempt to reach a lab that did not answer, or null.
let retry = null;

// The reply to a request. If there is none, the error says what to do, and the window gets the event
// `answers` as soon as the lab answers again.
export async function request(path) {
  const reply = await fetch(path).catch(() => null);
  const hadFailed = retry !== null;
  clearTimeout(retry);
  retry = reply ? null : setTimeout(() => request("index.html").catch(() => null), 1000);

  if (!reply) throw new Error(STOPPED);
  if (hadFailed) dispatchEvent(new Event("answers"));
  return reply;
}

// A file of the data, loaded once for each address.
const files = new Map();
export function data(file, missing = `The file ${file} is missing.`) {
  if (!files.has(file)) {
    files.set(file, request(file).then((reply) => {
      if (!reply.ok) throw new Error(missing);
      return reply.json();
    }));
    files.get(file).catch(() => files.delete(file));
  }
  return files.get(file);
}

// The lab may have been started again, with other rules and results.
export const forgetData = () => files.clear();

const ICONS = {
  play: "M6 4l13 8l-13 8z", pause: "M6 4h4v16h-4zM14 4h4v16h-4z", first: "M5 4h3v16h-3zM20 4v16l-11 -8z",
  last: "M16 4h3v16h-3zM4 4l11 8l-11 8z",
  next: "M9 5l8 7l-8 7z", back: "M15 5l-8 7l8 7z",
};

// An icon for a button. The button itself has an accessible name.
export function icon(which) {
  return svg("svg", { viewBox: "0 0 24 24", class: "icon", "aria-hidden": "true" }, svg("path", { d: ICONS[which] }));
}

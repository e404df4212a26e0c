// Opens the room that the address names, and handles what all rooms share: colours, help, "Why?" and
// the keys.

import { unsealed } from "./address.js";
import { openAudit } from "./audit.js";
import { STOPPED, byId, calm, data, el, forgetData, marked, notify, say } from "./dom.js";
import { shapes } from "./panels.js";
import { Stage } from "./stage.js";

const stage = new Stage({ why });
let turn = 0;

// Shows what the address describes. With `keep`, the address is a change of the run on the stage.
async function open(options = {}) {
  const mine = ++turn;
  const current = () => mine === turn;
  document.body.dataset.ready = "false";
  document.body.dataset.failed = "false";
  stage.addressBar.adopt();
  notify();
  try {
    await openRoom(unsealed(location.hash) || "scene=prologue", { ...options, current });
  } catch (error) {
    if (!current()) return;
    if (options.keep && stage.run) stage.undo(error.message);
    else fail(error.message);
  }
  if (current()) document.body.dataset.ready = "true";
}

async function openRoom(hash, options) {
  const query = new URLSearchParams(hash);
  const room = query.has("audit") ? "audit" : query.has("break") ? "break" : query.get("scene") === "own" ? "sandbox" : "learn";
  document.body.dataset.room = room;
  document.querySelectorAll("#rooms a").forEach((link) => {
    const here = link.dataset.room === (room === "break" ? "audit" : room);
    if (here) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  });
  await showScenes(room, query.get("scene") || "prologue");
  if (!options.current()) return;
  if (room === "audit") {
    stage.leave();
    await openAudit(query.get("audit"), options.current);
  } else {
    byId("audit").hidden = true;
    await stage.open(hash, room, options);
  }
}

function fail(text) {
  stage.leave();
  byId("audit").hidden = true;
  notify(el("h1", {}, "This link cannot be opened."), text, " ", el("a", { href: "#scene=prologue" }, "Open the first scene"));
  document.body.dataset.failed = "true";
}

async function showScenes(room, scene) {
  byId("scenes").hidden = room !== "learn";
  if (room !== "learn") return;
  // From another room, "Learn" leads back to this scene.
  document.querySelector("#rooms [data-room=learn]").hash = `scene=${scene}`;
  const { scenes } = await data("catalogue.json");
  byId("scenes").replaceChildren(el("ol", {}, scenes.filter(([id]) => id !== "own").map(([id, title], i) => el("li", {},
    el("a", { href: `#scene=${id}`, "aria-current": id === scene ? "page" : null },
      el("span", { class: "number", "aria-hidden": "true" }, String(i + 1)), title)))));
  byId("scenes").querySelector("[aria-current]")?.scrollIntoView({ block: "nearest", inline: "center" });
}

// Opens the function of the specification that decided an event, with the claims that check it.
async function why(note) {
  forgetData();
  const [sources, { claims, mutants }] = await Promise.all([data("sources.json"), data("catalogue.json")]);
  const source = sources[note.why];
  const says = (claim) => claims.find((it) => it.name === claim).says;
  const replaced = source.mutants.includes(stage.mutant(note.lanes[0]));
  // Some mutants break their claim before the first step, so there is nothing to watch.
  const watchable = source.mutants.find((mutant) => mutants.find((it) => it.name === mutant).steps);
  byId("why").replaceChildren(
    el("p", { class: "eyebrow" }, "Why?"),
    el("h2", { id: "why-title" }, note.text),
    el("p", { class: "rule" }, marked(inWords(source.says))),
    el("p", {}, replaced ? "The correct rule. This cluster runs a broken version."
      : "This function decided it. A production server runs the same lines."),
    el("p", { class: "place" }, el("code", {}, source.function), ` in ${source.file}, line ${source.line}`, source.thesis ? ` · Raft thesis ${source.thesis}` : ""),
    el("pre", { tabindex: 0, "aria-label": "Source text" }, source.text),
    el("h3", {}, source.claims.length ? "What checks it" : ""),
    el("ul", { class: "checks" }, source.claims.slice(0, 3).map((claim) =>
      el("li", {}, el("a", { href: `#audit=${claim}` }, claim), " ", marked(says(claim))))),
    el("div", { class: "buttons" },
      watchable ? el("a", { class: "button", href: `#break=${watchable}` }, "Break this rule") : null,
      closeButton("why")));
  byId("why").showModal();
}

// A doc comment without its sources and links.
const inWords = (text) => text.replace(/\s*\([^()]*(§|\bbug|\brule|\bclaim|thesis)[^()]*\)/g, "").replace(/\[(`?[^\]]*)\](\([^)]*\))?/g, "$1");

const closeButton = (id) => el("button", { type: "button", id: `${id}-close`, onclick: () => byId(id).close() }, "Close");

const KEYS = [
  ["Space", "play or pause"],
  ["→ and ←", "next or previous event; with Shift, next or previous message"],
  ["Home and End", "start or end of the scene"],
  ["+ and −", "faster or slower"],
  ["0 to 6", "open the actions of a server, from n0 to n6"],
  ["i, c and r", "isolate, crash or restart the server that you opened last"],
  ["h and w", "heal all links; write a value"],
  ["[ and ]", "previous or next scene"],
  ["?", "show this help"],
];

function buildHelp() {
  byId("help").replaceChildren(
    el("h2", { id: "help-title", tabindex: -1, autofocus: true }, "What the shapes mean"), shapes(),
    el("h2", {}, "Keys"),
    el("dl", {}, KEYS.map(([key, what]) => el("div", {}, el("dt", {}, el("kbd", {}, key)), el("dd", {}, what)))),
    closeButton("help"));
}

// Uses the browser's storage, unless the browser refuses it.
function withStorage(use) {
  try {
    return use(localStorage);
  } catch {
    return null;
  }
}

function theme() {
  const dark = matchMedia("(prefers-color-scheme: dark)").matches;
  return document.documentElement.dataset.theme || withStorage((it) => it.getItem("theme")) || (dark ? "dark" : "light");
}

function switchTheme() {
  setTheme(theme() === "dark" ? "light" : "dark");
  withStorage((it) => it.setItem("theme", theme()));
}

function setTheme(value) {
  document.documentElement.dataset.theme = value;
  say(byId("theme"), value === "dark" ? "Light" : "Dark");
  byId("theme").setAttribute("aria-label", value === "dark" ? "Switch to light colours" : "Switch to dark colours");
}

document.addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector("dialog[open]")) return;
  if (event.key === "?") {
    event.preventDefault();
    byId("help").showModal();
  } else if (!byId("stage").hidden) stage.onKey(event);
});
// A clicked control must not keep the focus: the space bar would press it again instead of playing.
// A control that was reached with the keyboard keeps the focus.
let pointed = false;
document.addEventListener("pointerdown", () => { pointed = true; }, true);
document.addEventListener("keydown", () => { pointed = false; }, true);
document.addEventListener("click", () => {
  const clicked = document.activeElement.closest("button, a, summary, [role=button], [type=radio], [type=checkbox]");
  if (pointed && clicked && !document.querySelector("dialog[open]")) clicked.blur();
});
byId("theme").addEventListener("click", switchTheme);
byId("help-button").addEventListener("click", () => byId("help").showModal());
addEventListener("hashchange", () => {
  document.querySelectorAll("dialog[open]").forEach((dialog) => dialog.close());
  scrollTo(0, 0);
  forgetData();
  open();
});
// "Why?" and the panels load their data later, and nobody waits for them.
addEventListener("unhandledrejection", (event) => notify(event.reason.message));
// A message about a stopped lab ends with the failure.
addEventListener("answers", () => {
  document.querySelectorAll("#audit output").forEach((it) => it.textContent === STOPPED && it.replaceChildren());
  if (!byId("message").textContent.includes(STOPPED)) return;
  if (document.body.dataset.failed === "true") open();
  else notify();
});
byId("unloaded").remove();
stage.reload = (options) => open(options);
setTheme(theme());
document.documentElement.dataset.calm = calm();
buildHelp();
open();

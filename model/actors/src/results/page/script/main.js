// Opens addresses in place of Stateright's script, whose addresses name no model, and which keeps silent
// about errors. The program reads each address, and writes each link.

import { make, part } from "./elements.js";
import { ProgramFailure, ask, complain, message, pause, reloadButton, say, showWaiting } from "./program.js";
import { listRuns } from "./runs.js";
import { arrange, offer, show, shown } from "./state.js";

/**
 * @import { About } from "./runs.js"
 * @import { View } from "./state.js"
 * @typedef {{ refusal: string, command: string | null }} Refusal
 */

/** The diagram may shrink to this share of its size before its texts wrap. */
const LEAST_SCALE = 0.92;
/** A window whose width stays for so many milliseconds is no longer being resized. */
const END_OF_RESIZING = 300;

/** @param {Refusal} refusal */
const refuse = ({ refusal, command }) => {
  const back = shown?.rows[shown.selected].address;
  const way = make("a", { href: back ?? "/" }, back ? "Go back" : "Open what this program serves");
  if (command) say("fails", refusal, make("code", {}, command), reloadButton("Reload this page"), way);
  else say("fails", refusal, way);
  document.body.classList.remove("has-state");
};

const prepared = ask("/.page").then((/** @type {About} */ about) => {
  arrange(about);
  listRuns(about).catch((error) => {
    if (!(error instanceof ProgramFailure)) return complain(error);
    part("#pending").textContent = `The search for other runs has ended early. ${error.message}`;
  });
});

const roomForDiagram = () => Math.round((part(".main-flex-right").offsetWidth - 32) / LEAST_SCALE);

/** @param {AbortSignal} signal Says that a later address has replaced this one. */
const openAddress = async (signal) => {
  const { hash } = location;
  const address = hash.slice(1).replaceAll("#", "%23");
  await prepared;

  /** @type {View | Refusal} */
  const view = await ask(`/.view/${roomForDiagram()}?${address}`, signal);

  // A key may have set another address, whose event is still to come.
  if (location.hash !== hash) return opening.abort();
  if ("refusal" in view) return refuse(view);

  if (!view.warning) history.replaceState(null, "", view.rows[view.selected].address);
  show(view);
  document.body.classList.remove("is-outdated");

  // In a long walk, these take a second.
  offer(await ask(`/.states/${view.path}`, signal), view.next);
  if (view.warning) say("warns", view.warning);
  else message.hidden = true;
};

let opening = new AbortController();

const open = async () => {
  opening.abort();
  opening = new AbortController();
  const { signal } = opening;
  const { dataset, classList } = document.body;

  dataset.ready = "false";
  classList.add("is-outdated");
  showWaiting(() => !signal.aborted && dataset.ready === "false");
  await openAddress(signal).catch((error) => {
    if (signal.aborted) return;
    complain(error);
    classList.remove("has-state");
  });
  if (!signal.aborted) dataset.ready = "true";
};

// The diagram's texts wrap to the width of the window.
let width = innerWidth;
addEventListener("resize", async () => {
  if (innerWidth === width) return;
  const mine = (width = innerWidth);
  await pause(END_OF_RESIZING);
  if (width === mine) open();
});

window.onhashchange = open;
open();

// Shows a state in Stateright's page, and moves along its path.

import { make, part } from "./elements.js";
import { runs } from "./runs.js";

/**
 * @import { About } from "./runs.js"
 * @typedef {{ sentence: string, address: string, is_same: boolean }} Row
 * @typedef {{ rows: Row[], selected: number, warning: string | null, path: string, next: string[],
 *   outcome: string[], picture: string, text: string }} View
 * @typedef {{ action: string, actionIndex: number, state: string }} Offer
 */

// The globals of Stateright's script.
const stateright = /** @type {any} */ (window);

const position = make("b", { id: "position" });
const sentence = make("span", { id: "sentence" });
const outcome = make("div", { id: "outcome" });
const earlier = make("button", { id: "earlier", title: "The step before (k)", onclick: () => move(-1) }, "◀");
const later = make("button", { id: "later", title: "The next step (j)", onclick: () => move(1) }, "▶");

/**
 * Leaves out Stateright's counts and its search button, which cover one run and not the scenario. Also leaves
 * out its lists by state, which say "Safety holds" in every state off that run.
 * @param {About} about
 */
export const arrange = (about) => {
  const path = part(".path-list");
  const next = part("nav > ul:last-of-type");
  const found = about.shows === null ? [] : [Object.assign(part("nav h3 + ul"), { id: "found" })];
  next.id = "next";

  part("nav").replaceChildren(
    make("section", { id: "about" }, make("h2", {}, `Scenario ${about.subject}`), ...found, runs),
    make("section", { id: "taken" }, make("h2", {}, "Path of Actions"), path),
    make("section", { id: "offered" }, make("h2", {}, "Next Action Choices"), next),
  );
  const heading = make("div", {}, earlier, later, position, " ", sentence);
  part(".main-flex-right .heading-with-controls").replaceWith(make("div", { id: "step" }, heading, outcome));
  new ResizeObserver(revealSelected).observe(path);
  document.title = `${about.subject} · ${document.title}`;
};

/**
 * The latest state that the page has shown.
 * @type {View | undefined}
 */
export let shown;

/**
 * Stateright's steps have no properties here. Its server leaves that field out if a model lists none.
 * @param {object} fields
 */
const newStep = (fields) => new stateright.Step({ ...fields, properties: [] });

/** Scrolls only the list of steps, and only as far as needed. */
const revealSelected = () => {
  const list = part(".path-list");
  const row = list.querySelector(".is-selected-state");
  if (!row) return;

  const outer = list.getBoundingClientRect();
  const inner = row.getBoundingClientRect();
  const margin = Math.min(40, outer.height / 5);
  list.scrollTop += Math.min(inner.top - outer.top - margin, Math.max(0, inner.bottom - outer.bottom + margin));
};

/** @param {View} view */
export const show = (view) => {
  /** @type {any[]} */
  const steps = [];
  for (const row of view.rows) {
    steps.push(newStep({ action: row.sentence, state: row.is_same ? view.text : "", prevStep: steps.at(-1) }));
  }
  const last = steps.at(-1);
  last.computeUriWithOffset = (/** @type {number} */ offset) => view.rows.at(-1 - offset)?.address;

  const hadFocus = document.activeElement?.matches("#taken a, #offered a");
  stateright.app.farthestStep(last);
  stateright.app.selectedStep(Object.assign(steps[view.selected], { svg: view.picture }));

  position.textContent = `Step ${view.selected} of ${view.rows.length - 1}`;
  sentence.textContent = view.rows[view.selected].sentence;
  outcome.replaceChildren(...view.outcome.map((line) => make("div", {}, line)));
  earlier.toggleAttribute("disabled", view.selected === 0);
  later.toggleAttribute("disabled", view.selected === view.rows.length - 1);
  shown = view;

  document.body.classList.add("has-state");
  revealSelected();
  if (hadFocus) part(".is-selected-state").focus({ preventScroll: true });
};

/**
 * Lists the next actions of the shown state.
 * @param {Offer[]} offers What Stateright's server has answered.
 * @param {string[]} addresses
 */
export const offer = (offers, addresses) => {
  const next = offers.map((it) => Object.assign(newStep(it), { address: addresses[it.actionIndex] }));
  stateright.app.selectedStep().nextSteps(next.sort((one, other) => one.action.localeCompare(other.action, "en")));
};

/**
 * Counts from the address and not from the shown state, so that quick presses add up.
 * @param {number} steps
 */
const move = (steps) => {
  if (!shown || !document.body.classList.contains("has-state")) return;
  const named = shown.rows.findIndex((row) => row.address === location.hash);
  const row = shown.rows[(named < 0 ? shown.selected : named) + steps];
  if (row) location.hash = row.address;
};

/** @type {Record<string, number | undefined>} */
const KEYS = { k: -1, ArrowUp: -1, j: 1, ArrowDown: 1 };

/**
 * Knockout leaves a key to the browser only if this returns true.
 * @param {unknown} _
 * @param {KeyboardEvent} event
 */
stateright.app.onKeyDown = (_, event) => {
  const steps = event.ctrlKey || event.altKey || event.metaKey ? undefined : KEYS[event.key];
  if (steps) move(steps);
  return !steps;
};

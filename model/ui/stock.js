// Starts Stateright's own page, and follows its links. Stateright's script alone would keep silent about
// errors, keep its states after a restart, and write links that name no model.

import { STOPPED, answersAgain, instance, isCut, named, objection, outdated, parse, withAdvice, written } from "./link.js";

/**
 * A step in Stateright's script. One without a state changes nothing.
 * @typedef {{path: string, actionIndex: number, state?: string, pathSteps(): Step[], fetchNextSteps(): Promise<Step[] | undefined>}} Step
 */

// The names that this module shares with Stateright's script.
const stateright = /** @type {any} */ (window);
const page = document.body;
const PAGE = { page: "stateright" };

const message = Object.assign(document.createElement("div"), { id: "message", role: "alert", hidden: true });
const model = Object.assign(document.createElement("p"), { id: "model" });
const loading = Object.assign(document.createElement("p"), { id: "loading", role: "status", textContent: "Waiting for the Explorer…" });
page.prepend(message, loading);
page.querySelector("header")?.after(model);

/** @type {import("./link.js").Served & {bounds: string}} */
let served;
/** @type {string | null} */
let firstInstance;
/** @type {Map<string, string>} The fingerprint at the end of each known path. */
const fingerprints = new Map();
let latest = 0;
let hasStopped = false;

/** @param {(string | Node)[] | null} parts */
function complain(parts) {
  message.replaceChildren(...(parts ?? []));
  message.hidden = !parts;
}

/** @param {unknown} error */
async function fail(error) {
  const present = await instance();
  page.dataset.loading = "false";
  if (present === null) {
    complain([STOPPED]);
    if (hasStopped) return;
    hasStopped = true;
    await answersAgain();
    location.reload();
  } else if (present !== firstInstance) {
    // The address names its model, so the fresh page shows the same state or a message.
    location.reload();
  } else {
    complain([`This step cannot be shown (${error}). See the output of quorate-model.`]);
  }
}

/**
 * Like `fetch`, but never returns the answer of a program that has started since this page did.
 * @param {string} path
 * @param {RequestInit} [options]
 */
async function ask(path, options) {
  const answer = await fetch(path, options);
  if ((await instance()) !== firstInstance) throw new Error("another program has answered");
  if (!answer.ok) throw new Error(`${path} has the status ${answer.status}`);

  if (path.startsWith(".states")) {
    for (const { actionIndex, fingerprint } of await answer.clone().json()) {
      fingerprints.set(`${path.slice(".states".length)}/${actionIndex}`, fingerprint);
    }
  } else if (path === ".status") {
    for (const [, , found, fingerprint] of (await answer.clone().json()).properties) fingerprints.set(`/${found}`, fingerprint);
  }
  return answer;
}

/**
 * The link to a path such as `/0/3`.
 * @param {string} path
 * @param {number} offset How many steps the selected one lies before the end.
 */
function linkTo(path, offset = 0) {
  if (path === "") return "#/steps";
  const more = offset ? { ...PAGE, offset: String(offset) } : PAGE;
  return written(served, path.split("/").slice(1).map(Number), fingerprints.get(path) ?? "", more);
}

/**
 * The last step of the path that exists.
 * @param {number[]} path
 */
async function follow(path) {
  /** @type {Step} */
  let step = stateright.Step.PRE_INIT;
  for (const number of [...path, null]) {
    const choices = await step.fetchNextSteps();
    if (!choices) throw new Error("the next steps are missing");
    const next = choices.find((it) => it.actionIndex === number && it.state !== undefined);
    if (!next) break;
    step = next;
  }
  return step;
}

async function showAddress() {
  const mine = ++latest;
  page.dataset.loading = "true";
  const link = parse(location.hash || "#/steps/0");
  if (!isCut(link) && link.asked.get("page") !== PAGE.page) return location.replace(`/quorate/${location.hash}`);

  // Stateright's own links have only a path and an offset.
  const isBare = link.path !== null && [...link.asked.keys()].every((key) => key === "offset");
  const refusal = isBare ? null : objection(link, served);
  const path = refusal || !link.path ? [0] : link.path;
  const last = await follow(path);
  if ((await instance()) !== firstInstance) throw new Error("another program has answered");
  if (mine !== latest) return;

  const steps = last.pathSteps();
  const offset = refusal ? 0 : Number(link.asked.get("offset") ?? 0);
  const selected = steps[steps.length - 1 - offset];
  let complaint = refusal;
  if (isBare) complaint = doubt(path, steps.length - 1);
  else complaint ??= outdated(link, Math.max(0, steps.length - 2), fingerprints.get(last.path) ?? "");
  if (!selected) complaint ??= withAdvice("This link selects a step that it does not have. You see its last step.", link);

  if (isBare && !complaint) history.replaceState(null, "", linkTo(last.path, offset));
  show(last, selected ?? last);
  complain(complaint);
}

/**
 * What is unknown about a link that names no model, or null for a link to the start.
 * @param {number[]} path
 * @param {number} followed How many of its numbers exist.
 */
function doubt(path, followed) {
  if (followed < path.length) return ["This link is incomplete, or belongs to another model. You see its last step that exists here."];
  if (path.length <= 1) return null;
  return [`This link names no model: it has lost its end, or an earlier release made it. You see its steps in ${named(served)}.`];
}

/**
 * @param {Step} last
 * @param {Step} selected
 */
function show(last, selected) {
  stateright.app.farthestStep(last);
  stateright.app.selectedStep(selected);
  document.getElementById("quorate")?.setAttribute("href", selected.path ? linkTo(selected.path).replace("#/steps", "/quorate/from") : "/quorate/");

  // Only the list scrolls, so that the state stays in view.
  const list = page.querySelector(".path-list");
  const row = page.querySelector(".is-selected-state");
  if (list && row) list.scrollTop += row.getBoundingClientRect().bottom - list.getBoundingClientRect().bottom + list.clientHeight / 3;
  Object.assign(page.dataset, { loading: "false", ready: "true" });
}

async function start() {
  page.dataset.loading = "true";
  firstInstance = await instance();
  const [first] = await (await ask("/quorate/.states")).json();
  served = JSON.parse(first.state).served;
  model.textContent = `You see ${named(served)}.`;
  model.title = served.bounds;

  Object.assign(stateright, { ask, linkTo });
  stateright.app = new stateright.App();
  stateright.ko.applyBindings(stateright.app);
  window.onhashchange = () => showAddress().catch(fail);
  await showAddress();
}

// Stateright's script does not wait for its requests of the status. The page's message reports their failures.
addEventListener("unhandledrejection", (event) => {
  event.preventDefault();
  fail(event.reason);
});
start().catch(fail);

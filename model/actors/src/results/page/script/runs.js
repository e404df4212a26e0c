// Links to the runs of the scenario's properties and witnesses.

import { make } from "./elements.js";
import { ask } from "./program.js";

/**
 * @typedef {{ name: string, is_witness: boolean, is_listed: boolean, address: string }} Goal
 * @typedef {{ subject: string, shows: string | null, goals: Goal[] }} About
 * @typedef {"run" | "none" | "gave_up"} Finding
 */

export const runs = make("div", { id: "runs" });

/** @type {Map<Goal, Finding | "pending">} */
const findings = new Map();

/**
 * A line that names these goals, unless there are none. A goal gets a link unless it has no run.
 * @param {string} id
 * @param {string} title
 * @param {Goal[]} goals
 */
const goalLine = (id, title, goals) => {
  const names = goals.flatMap((goal, index) => {
    const hasLink = findings.get(goal) !== "none" && findings.get(goal) !== "pending";
    return [index ? ", " : "", hasLink ? make("a", { href: goal.address }, goal.name) : goal.name];
  });
  return goals.length ? [make("p", { id }, make("b", {}, `${title}: `), ...names)] : [];
};

/**
 * @param {Goal[]} listed
 * @param {HTMLElement} lines
 */
const drawGoals = (listed, lines) => {
  /** @param {Finding | "pending"} finding */
  const having = (finding) => listed.filter((goal) => (findings.get(goal) ?? "run") === finding);
  const pending = having("pending");

  lines.replaceChildren(
    ...goalLine("broken", "Broken", having("run").filter((goal) => !goal.is_witness)),
    ...goalLine("witnesses", "Witnesses", having("run").filter((goal) => goal.is_witness)),
    ...goalLine("unreached", "No run was found to", having("none").filter((goal) => goal.is_witness)),
    ...goalLine("undecided", "The page's search gave up on", having("gave_up")),
  );
  if (pending.length) {
    lines.append(make("p", { id: "pending" }, `Searching for other runs (${pending.length} left)…`));
  } else if (having("none").some((goal) => !goal.is_witness) && !lines.querySelector("#broken")) {
    lines.prepend(make("p", {}, "The page's search has found no broken property."));
  }
};

/**
 * A bug can break any property, and rule out any witness. So the page then searches before it links.
 * @param {About} about
 */
export const listRuns = async (about) => {
  const listed = about.goals.filter((goal) => goal.is_listed);
  const others = about.goals.filter((goal) => goal.is_witness && !goal.is_listed);
  const lines = make("div", {});
  runs.append(lines);
  if (others.length) {
    const title = make("summary", {}, "Search for another witness");
    runs.append(make("details", {}, title, ...goalLine("others", "This scenario need not reach these", others)));
  }

  const unknown = listed.every((goal) => goal.is_witness) ? [] : listed.filter((goal) => goal.name !== about.shows);
  for (const goal of unknown) findings.set(goal, "pending");
  drawGoals(listed, lines);

  /** @param {boolean} witnesses */
  const searchInTurn = async (witnesses) => {
    for (const goal of unknown.filter((it) => it.is_witness === witnesses)) {
      findings.set(goal, (await ask(`/.run/${about.goals.indexOf(goal)}`)).finding);
      drawGoals(listed, lines);
    }
  };
  await Promise.all([searchInTurn(false), searchInTurn(true)]);
};

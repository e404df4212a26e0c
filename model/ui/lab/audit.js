// The audit room: what is not claimed, then every claim with its verdict, its bounds, and the real bugs
// that it catches. Each bug can be watched on the stage.

import { byId, data, el, marked, origin } from "./dom.js";
import { check, live } from "./engine.js";

// Counterexamples of real bugs that are easy to follow.
const FIRST = {
  HalfIsAQuorum: "Two leaders in the same term",
  IgnoresLogs: "A new leader forgets a write",
  LeaseFromAnswer: "A deposed leader still answers reads",
};

// The catalogue that the room shows, as text.
let built = null;

export async function openAudit(name, current) {
  const catalogue = await data("catalogue.json");
  if (!current()) return;
  const room = byId("audit");
  const text = JSON.stringify(catalogue);
  if (built !== text) room.replaceChildren(...build(catalogue.claims, catalogue.mutants, catalogue.not_claimed));
  built = text;
  room.hidden = false;
  document.title = "Audit: Quorate lab";
  const chosen = name && byId(`claim-${name}`);
  if (name && !chosen) throw new Error(`There is no claim "${name}". Is the link incomplete? The audit lists all claims.`);
  if (chosen) {
    byId("find").value = "";
    filter("");
    chosen.open = true;
    chosen.scrollIntoView({ block: "start" });
    chosen.querySelector("summary").focus({ preventScroll: true });
  }
}

function build(claims, mutants, not) {
  const states = Math.max(...claims.map((claim) => claim.states));
  const search = el("input", { type: "search", id: "find", placeholder: "vote, lease, snapshot…", "aria-label": "Find a claim or a bug", oninput: () => filter(search.value) });
  return [
    el("div", { class: "intro" },
      el("p", { class: "eyebrow" }, "Audit"),
      el("h1", { id: "audit-title" }, "What is checked here, and what is not?"),
      el("p", {}, `The checker visits every state that small clusters, called slices, can reach: up to ${Math.round(states / 1e6)} million for one claim. `,
        `To show that it can fail, it also checks ${mutants.length} broken versions, most of them copied from bugs of real systems.`)),
    el("div", { class: "watch" }, mutants.filter((it) => it.name in FIRST).map((it) =>
      el("a", { class: "card", href: `#break=${it.name}` },
        el("span", { class: "eyebrow" }, "Watch a real bug"), el("b", {}, FIRST[it.name]),
        el("span", { class: "hint" }, `${it.about} ${origin(it.bugs)}.`)))),
    el("div", { class: "ledger" },
      el("section", { class: "not", "aria-labelledby": "not-title" },
        el("h2", { id: "not-title" }, "Not claimed"),
        not.map(([title, text]) => el("details", {}, el("summary", {}, marked(title.replace(/\.$/, ""))), el("p", {}, marked(text))))),
      el("section", { "aria-labelledby": "claims-title" },
        el("div", { class: "bar" }, el("h2", { id: "claims-title" }, `${claims.length} claims`), search),
        el("p", { id: "none", class: "hint", hidden: true }, "No claim or bug has these words."),
        claims.map((claim) => row(claim, mutants.filter((it) => it.claim === claim.name))))),
  ];
}

function row(claim, caught) {
  const bugs = caught.length === 0 ? "" : caught.length === 1 ? "catches 1 bug" : `catches ${caught.length} bugs`;
  return el("details", { class: "claim", id: `claim-${claim.name}` },
    el("summary", {},
      el("span", { class: "name" }, claim.name), " ",
      el("span", { class: "says" }, marked(claim.says)), " ",
      el("span", { class: "verdict" }, claim.states ? el("span", { class: "holds" }, `✓ ${claim.result}`) : el("span", {}, claim.result), " ", el("span", {}, bugs))),
    caught.length ? el("ul", { class: "bugs" }, caught.map((it) => el("li", {},
      el("span", {}, marked(it.about), el("span", { class: "hint" }, ` ${origin(it.bugs)}`)),
      it.steps ? el("a", { class: "button", href: `#break=${it.name}`, "aria-label": `Break it: ${it.about}` }, "Break it") : null))) : null,
    el("dl", {}, claim.details.filter(([title]) => title !== "mutants").map(([title, text]) =>
      el("div", {}, el("dt", {}, title), el("dd", {}, marked(text))))),
    claim.slice && live ? again(claim.slice, claim.name) : null);
}

// Runs a slice again on the server.
function again(slice, claim) {
  const result = el("output", {}, "");
  const run = async () => {
    button.disabled = true;
    delete result.dataset.expected;
    result.textContent = "The checker visits every state…";
    try {
      const { sentence, seconds, bounds, expected } = await check(`${slice}/${claim}`);
      result.dataset.expected = expected;
      result.replaceChildren(el("b", {}, expected ? "" : "✕ ", marked(sentence)), ` The check took ${seconds.toFixed(1)} s. Its bounds: ${bounds}.`);
    } catch (error) {
      result.textContent = error.message;
    }
    button.disabled = false;
  };
  const button = el("button", { type: "button", onclick: run }, `Run it again: ${slice}`);
  return el("div", { class: "again" }, button, result);
}

// Shows only the claims that have all these words in their own line, or together with one of their bugs.
// That bug then appears below the line, so the reader sees each word.
function filter(text) {
  const words = text.toLowerCase().split(/\s+/).filter(Boolean);
  const hasWords = (...parts) => words.every((word) => parts.some((part) => part.textContent.toLowerCase().includes(word)));
  document.querySelectorAll(".match").forEach((match) => match.remove());

  for (const claim of document.querySelectorAll(".claim")) {
    const line = claim.querySelector("summary");
    const bugs = hasWords(line) ? [] : [...claim.querySelectorAll(".bugs li > span")].filter((bug) => hasWords(line, bug));
    claim.hidden = !hasWords(line) && bugs.length === 0;
    line.append(...bugs.map((bug) => el("span", { class: "match hint" }, `Catches: ${bug.textContent}`)));
  }
  byId("none").hidden = document.querySelector(".claim:not([hidden])") !== null;
}

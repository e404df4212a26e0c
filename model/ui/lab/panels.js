// What stands beside and below the clusters: the controls of a scene, the settings of the sandbox, and
// the broken rule of a counterexample.

import { byId, data, el, indexAt, name, origin, say, seconds } from "./dom.js";

const SHAPES = [
  ["⬡", "A leader. The coloured area holds the servers that answer it. It is grey if they are no majority."],
  ["○", "A follower. The arc around it is its election timer. Each message from the leader resets the timer."],
  ["⊗", "A server that has stopped. A learner looks like a follower: it stores entries, but has no vote."],
  ["◌", "A pre-candidate asks whether the others would vote for it. It has not raised its term."],
  ["◇", "A candidate has raised its term, and asks for votes."],
  ["●", "A dot is a heartbeat, a square carries log entries, and a small ring is a reply."],
  ["✕", "A lost message, or a cut link. In the timeline: a stale read or a conflicting write."],
  ["▲", "In the timeline: a server calls an election. A hatched part has no leader."],
  ["▢", "A log entry with its term, in the colour of its leader. The border is dashed until the server knows that the entry is committed. An m marks a change of the members."],
];

export const shapes = () => el("ul", { class: "shapes" }, SHAPES.map(([glyph, text]) =>
  el("li", {}, el("span", { class: "glyph", "aria-hidden": "true" }, glyph), text)));

// The panel beside a single cluster.
export function drawSide(side, stage) {
  const { run, room } = stage;
  const content = room === "break" ? rule(stage)
    : run.scene.id === "latency" ? trips(stage)
      : run.scene.id === "prologue" ? [el("h2", {}, "What the shapes mean"), shapes()] : null;
  side.hidden = !content;
  side.replaceChildren(...(content || []).flat().filter(Boolean));
}

// The settings below the clusters.
export function drawPanels(panels, stage) {
  const { run, room } = stage;
  panels.hidden = room === "break";
  if (room === "break") return panels.replaceChildren();
  if (room === "sandbox") {
    return panels.replaceChildren(ideas(),
      el("div", { class: "panels" }, cluster(stage), ...run.lanes.map((_, i) => rules(stage, i)), script(stage)));
  }
  panels.replaceChildren(
    ...(run.scene.id === "jitter" ? [narrowWindow(stage)] : []),
    el("details", {}, el("summary", {}, "What happens in this scene"), script(stage)));
}

// Experiments to begin with. n0 leads at the start.
const IDEAS = [
  ["A server is alone for two seconds", "500.isolate.4_2500.heal"],
  ["The leader hears nobody, but all hear it", "500.deafen.0"],
  ["Three of five servers crash, and one returns", "500.crash.2_500.crash.3_500.crash.4_2500.restart.4"],
  ["The network splits, and the leader is in the smaller half", "500.split.0.1_3000.heal"],
];

const ideas = () => el("nav", { class: "ideas", "aria-label": "Experiments to try" }, el("b", {}, "Try one:"),
  IDEAS.map(([text, events]) => el("a", { href: `#scene=own&script=${events}` }, text)));

// A slider that runs the scene again when it is released.
function slider(stage, { id, label, value, max, step = 1, min = 0, unit = "ms", change }) {
  const shown = el("output", { for: id }, `${value} ${unit}`);
  const input = el("input", { type: "range", id, min, max, step, value,
    oninput: () => say(shown, `${input.value} ${unit}`), onchange: () => change(input.value) });
  return el("div", { class: "slide" }, el("label", { for: id }, label), input, shown);
}

function trips(stage) {
  const all = stage.run.settings.trips;
  const change = (server) => (value) => stage.change({ trips: stage.setting("trips").split(".").with(server, value).join(".") });
  return [el("h2", {}, "Round trip to each server"),
    ...all.map((trip, server) => server > 0 && slider(stage, { id: `trip-${server}`, label: name(server), value: trip, max: 400, step: 10, change: change(server) })),
    el("p", { class: "hint" }, "n0 leads, and counts as 0 ms. Sort the five times: the one in the middle is the time of a write.")];
}

function narrowWindow(stage) {
  return slider(stage, { id: "window", label: "The narrow window", value: stage.run.settings.window, min: 1, max: 300,
    change: (value) => stage.change({ window: value }) });
}

// What the words mean in which bugs and claims are described.
const MEANINGS = [
  [/\blease/i, "A lease lets a leader answer reads alone for a short time after a majority has answered it."],
  [/\bpre-vote/i, "Pre-vote: before an election, a server asks the others whether they would vote for it."],
  [/\bpromise/i, "A server that hears a leader promises to vote for no other server for a while."],
  [/\bjoint|\bconfiguration/i, "A configuration lists the servers that may vote. While it changes, a joint configuration needs a majority of the old and of the new ones."],
  [/\bsnapshot/i, "A snapshot holds the state of a server, and replaces the beginning of its log."],
  [/\blearner/i, "A learner stores entries, but has no vote."],
];

// The broken rule, its source, and the switch that turns the rule back on.
function rule(stage) {
  const { broken } = stage.run;
  const change = () => {
    location.replace(`#break=${broken.name}${stage.kept ? "" : "&rule=on"}`);
  };
  const text = el("pre", { tabindex: 0, "aria-label": "The rule" }, "…");
  data("sources.json").then((sources) => say(text, sources[broken.rule].text));
  const words = MEANINGS.filter(([word]) => word.test(`${broken.about} ${broken.says}`)).map(([, text]) => el("p", { class: "hint" }, text));
  return [
    words,
    el("label", { class: "switch" }, el("input", { type: "checkbox", id: "rule", role: "switch", checked: stage.kept, onchange: change }),
      el("span", {}, stage.kept ? "The rule is on in the second cluster" : "Turn the rule back on")),
    el("h2", {}, "The rule"), text,
    el("h2", {}, "What ran instead"), el("pre", { class: "instead", tabindex: 0, "aria-label": "The broken rule" }, broken.instead),
    el("p", {}, origin(broken.bugs), "."),
    el("p", {}, "Caught by ", el("a", { href: `#audit=${broken.claim}` }, broken.claim), "."),
    el("p", { class: "hint" }, "Every state of this small cluster: ", el("code", {}, `quorate-model explore --mutant ${broken.name}`)),
  ];
}

function cluster(stage) {
  const { settings, lanes } = stage.run;
  const ids = Array.from({ length: settings.servers }, (_, id) => id);
  const boxes = ids.map((id) => el("input", { type: "checkbox", id: `voter-${id}`, value: id, checked: true,
    onchange: () => { button.disabled = !boxes.some((box) => box.checked); } }));
  const members = () => stage.act([`members.${boxes.filter((box) => box.checked).map((box) => box.value).join(".")}`]);
  const button = el("button", { type: "button", id: "do-members", onclick: members }, "Change the members");
  const size = el("select", { id: "size", onchange: () => resize(stage, size.value) },
    [1, 2, 3, 4, 5, 6, 7].map((count) => el("option", { value: count, selected: count === settings.servers }, String(count))));
  const count = el("select", { id: "clusters-shown", onchange: () => {
    const shown = stage.setting("lanes").split("_").slice(0, Number(count.value));
    while (shown.length < Number(count.value)) shown.push("psq");
    stage.change({ lanes: shown.join("_") });
  } }, [1, 2, 3].map((many) => el("option", { value: many, selected: many === lanes.length }, String(many))));
  return el("fieldset", {}, el("legend", {}, "The experiment"),
    el("div", { class: "pair" }, el("label", { for: "size" }, "Servers"), size, el("label", { for: "clusters-shown" }, "Clusters side by side"), count),
    el("div", { class: "buttons" },
      el("button", { type: "button", id: "do-write", onclick: () => stage.act(["propose"]) }, "Write a value"),
      el("button", { type: "button", id: "do-heal-all", onclick: () => stage.act(["heal"]) }, "Heal all links"),
      el("button", { type: "button", id: "do-seed", onclick: () => stage.change({ seed: String((Number(stage.setting("seed")) + 1) % 1000000) }) }, "Other random numbers")),
    el("div", { class: "choice", role: "group", "aria-label": "Voting members" }, "Members", ids.map((id) => [boxes[id], el("label", { for: `voter-${id}` }, name(id))])),
    el("div", { class: "buttons" }, button),
    settings.reads ? el("p", { class: "hint", id: "background" }, `A background client reads from ${name(settings.reader)} every ${settings.reads} ms.`) : null);
}

// Changes the number of servers. The events of missing servers leave the script, and a message lists them.
function resize(stage, servers) {
  const isPossible = (word) => {
    const [, verb, ...numbers] = word.split(".");
    // The other numbers of these events are no servers.
    const named = { snapshot: 1, rate: 1, drop: 2 }[verb] ?? numbers.length;
    return numbers.slice(0, named).every((id) => Number(id) < Number(servers));
  };

  const removed = stage.run.story.filter(({ words }) => !words.every(isPossible)).map(({ at, text }) => `${seconds(at * 1000)}: ${text}`);
  const remark = `These events are removed, because they name a missing server. The browser's Back button restores them. ${removed.join(" ")}`;
  stage.change({ servers, voters: servers, script: stage.events().filter(isPossible).join("_") }, removed.length ? remark : undefined);
}

// Ticks the voters of the first cluster's leader. A person's own ticks stay until these voters change.
export function tickMembers(lane, time) {
  const views = lane.tracks.map((track) => track[Math.max(0, indexAt(track, time))]);
  const leaders = views.filter((view) => view.up && view.role === "leader").sort((a, b) => b.term - a.term);
  const button = byId("do-members");
  if (leaders.length === 0 || button.dataset.voters === String(leaders[0].members.voters)) return;
  const { voters } = leaders[0].members;
  button.dataset.voters = voters;
  button.disabled = false;
  views.forEach((_, id) => { byId(`voter-${id}`).checked = voters.includes(id); });
}

const SWITCHES = [["p", "Pre-Vote"], ["s", "no votes while a leader is heard"], ["q", "check-quorum"]];
const READS = [["", "ask a majority"], ["b", "bounded lease"], ["n", "naive lease"]];
const OTHERS = [["w", "narrow election window"], ["k", "blocking snapshots"]];

// The switches of a lane.
function rules(stage, position) {
  const [letters, mutant = ""] = stage.run.lanes[position].switches.split("-");
  const set = (letter, on, others = "", chosen = undefined) => {
    const all = stage.setting("lanes").split("_");
    const [before, was] = all[position].split("-");
    const kept = [...before].filter((it) => it !== letter && it !== "0" && !others.includes(it)).join("") + (on ? letter : "");
    const broken = chosen ?? was;
    stage.change({ lanes: all.with(position, (kept || "0") + (broken ? `-${broken}` : "")).join("_") });
  };
  const box = ([letter, label]) => {
    const id = `rule-${position}-${letter}`;
    return el("span", { class: "box" },
      el("input", { type: "checkbox", id, checked: letters.includes(letter), onchange: (event) => set(letter, event.target.checked) }),
      el("label", { for: id }, label));
  };
  const reads = el("select", { id: `rule-${position}-reads`, onchange: () => set(reads.value, true, "bn") },
    READS.map(([value, text]) => el("option", { value, selected: value ? letters.includes(value) : !/[bn]/.test(letters) }, text)));
  const about = el("span", { class: "hint" });
  const broken = el("select", { id: `rule-${position}-broken`, onchange: () => set("", false, "", broken.value) }, el("option", { value: "" }, "none"));
  data("catalogue.json").then(({ mutants }) => {
    const sorted = mutants.toSorted((a, b) => a.about.localeCompare(b.about));
    broken.append(...sorted.map((it) => el("option", { value: it.name, selected: it.name === mutant }, it.about.replaceAll("`", ""))));
    const chosen = mutants.find((it) => it.name === mutant);
    if (chosen) about.replaceChildren(chosen.steps ? el("a", { href: `#break=${mutant}` }, "Watch this bug") : mutant);
  });
  return el("fieldset", {}, el("legend", {}, `Rules: ${stage.run.lanes[position].title}`),
    [...SWITCHES, ...OTHERS].map(box),
    el("div", { class: "pair" }, el("label", { for: reads.id }, "Reads"), reads),
    el("div", { class: "pair" }, el("label", { for: broken.id }, "Broken rule"), broken), about);
}

function script(stage) {
  const { run } = stage;
  const items = run.story.map((event) => el("li", {},
    el("button", { type: "button", class: "when", title: "Go to this time", onclick: () => stage.seek(event.at * 1000) }, seconds(event.at * 1000)),
    el("span", {}, event.text),
    el("button", { type: "button", class: "away", "aria-label": `Remove: ${event.text}`, title: "Remove", onclick: () => stage.remove(event.words) }, "✕")));
  if (items.length === 0) items.push(el("li", {}, el("span", { class: "hint" }, "Nothing yet. Click a server, a link or a message.")));
  return el("fieldset", {}, el("legend", {}, "What happens"),
    el("ol", { class: "script" }, items),
    el("div", { class: "buttons" },
      el("a", { class: "button", href: `#scene=${run.scene.id}` }, "Reset"),
      el("button", { type: "button", id: "copy", onclick: (event) => copy(event.currentTarget, stage.link()) }, "Copy the link")));
}

async function copy(button, link) {
  try {
    await navigator.clipboard.writeText(link);
    say(button, "Copied");
  } catch {
    say(button, "Copy the link from the address bar");
  }
}

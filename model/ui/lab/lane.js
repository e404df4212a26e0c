// Shows a lane: its picture with a caption, its counters and its logs.

import { Caption } from "./caption.js";
import { CRAMPED, el, indexAt, marked, name, say, seconds } from "./dom.js";
import { Ring, role } from "./ring.js";

// The available counters: a label and its singular, the value at a time, and the limit above which the
// value is a bad sign.
const COUNTERS = {
  terms: { label: "new terms", one: "new term", at: (lane, time) => highest(lane, time) - highest(lane, 0), bad: 0 },
  elections: { label: "elections", one: "election", at: (lane, time) => count(lane.elections, time) },
  leaderless: { label: "without a leader", at: without, bad: 0, text: seconds },
  // An election takes some tenths of a second. Here that is no problem: without an election, the
  // writes would wait forever.
  pause: { label: "without a leader", at: without, bad: 1e6, text: seconds },
  wait: { label: "longest wait for a commit", at: wait, bad: 1e6, text: seconds },
  commits: { label: "writes committed", one: "write committed", at: (lane, time) => count(lane.commits, time) },
  contradicted: { label: "conflicting writes", one: "conflicting write", at: (lane, time) => count(lane.contradicted, time), bad: 0 },
  fresh: { label: "correct reads", one: "correct read", at: (lane, time) => answered(lane, time).filter((it) => it.value !== null && !it.stale).length },
  stale: { label: "stale reads", one: "stale read", at: (lane, time) => answered(lane, time).filter((it) => it.stale).length, bad: 0 },
  silent: { label: "unanswered reads", one: "unanswered read", at: (lane, time) => lane.reads.filter((it) => it.at <= time && it.value === null).length },
  took: { label: "last write", at: (lane, time) => lane.commits[count(lane.commits, time) - 1]?.took ?? 0, text: (micros) => (micros ? `${Math.round(micros / 1000)} ms` : "–") },
};
const SHOWN = {
  prologue: ["commits"],
  "pre-vote": ["terms", "leaderless", "commits"],
  "one-way": ["elections", "wait", "commits"],
  jitter: ["elections", "pause", "commits"],
  latency: ["took", "commits"],
  phantom: ["stale", "fresh", "silent"],
  storm: ["commits", "contradicted"],
  snapshot: ["elections", "wait", "commits"],
  own: ["terms", "leaderless", "stale", "commits"],
  break: [],
};
// The broken claims whose damage clients notice. The first of them is also shown in words.
const WORST = ["StateMachineSafety", "LinearizableRead", "ElectionSafety"];
// A read without an answer is shown as waiting after so many microseconds.
const OVERDUE = 90_000;
// The maximum number of log entries that are shown.
const cellsShown = () => (CRAMPED.matches ? 10 : 14);

const count = (list, time) => indexAt(list, time) + 1;
const answered = (lane, time) => lane.reads.filter((it) => it.answered !== null && it.answered <= time);

function highest(lane, time) {
  return Math.max(...lane.tracks.map((track) => track[Math.max(0, indexAt(track, time))].term));
}

function without(lane, time) {
  return lane.leaderless.reduce((sum, [from, until]) => sum + Math.max(0, Math.min(until, time) - from), 0);
}

function wait(lane, time) {
  const times = [0, ...lane.commits.map((it) => it.at).filter((at) => at <= time), time];
  return Math.max(0, ...times.slice(1).map((at, i) => at - times[i]));
}

// The reads that the script asks for. In one moment, such a read comes before the background client's.
function scriptedReads(lane, script) {
  const reads = new Set();
  for (const { at, word } of script) {
    const [, verb, server] = word.split(".");
    if (verb !== "read") continue;
    const read = lane.reads.find((it) => it.at === at * 1000 && it.server === Number(server) && !reads.has(it));
    if (read) reads.add(read);
  }
  return reads;
}

// The kind and the words of an answer that has a value.
function returned({ server, value, stale, newest }) {
  return [stale ? "stale" : "right", `${name(server)} returns value ${value} ${stale ? `✕ the latest is ${newest}` : "✓"}`];
}

// The kind and the words of one read's outcome at this time.
function outcome(read, time) {
  const server = name(read.server);
  if (read.answered === null || read.answered > time) return time - read.at > OVERDUE ? ["waits", `no answer from ${server}`] : ["waits", `sent to ${server}`];
  return read.value === null ? ["waits", `${server} refuses it`] : returned(read);
}

export class LaneView {
  constructor(lane, run, stage, position) {
    this.lane = lane;
    this.stage = stage;
    this.ring = new Ring(lane, run, stage);
    this.caption = new Caption(this.ring, stage.why);
    this.counters = SHOWN[run.scene.id].map((key) => ({ key, ...COUNTERS[key], node: el("dd", {}, "0") }));
    this.claims = el("div", { class: "broken", hidden: true });
    const scripted = scriptedReads(lane, run.script);
    this.ownReads = [...scripted];
    this.backgroundReads = lane.reads.filter((it) => !scripted.has(it));
    this.reader = this.backgroundReads.length ? el("p", { class: "reader" }) : null;
    this.ownReader = this.ownReads.length ? el("p", { class: "reader own" }) : null;
    const readers = lane.reads.length ? el("div", {}, this.reader, this.ownReader) : null;
    this.logs = this.buildLogs(run.settings.servers);
    const id = `lane-${position}`;
    this.root = el("section", { class: "lane", "aria-labelledby": id, "data-lane": position },
      el("div", { class: "head" },
        el("h2", { id }, lane.title),
        el("p", { class: "about", title: lane.rules.join("; ") }, lane.about || lane.rules.join("; ")),
        el("dl", { class: "counters" }, this.counters.map((counter) =>
          el("div", { "data-counter": counter.key }, counter.node, el("dt", {}, counter.label))))),
      el("div", { class: "picture" }, this.ring.root, readers, this.caption.root),
      this.claims, this.logs.root);
  }

  buildLogs(servers) {
    const rows = Array.from({ length: servers }, (_, server) => {
      const cells = el("td", { class: "cells" });
      const what = el("td", { class: "unseen" });
      return { cells, what, row: el("tr", {}, el("th", { scope: "row" }, name(server)), what, cells), seen: null, skipped: 0 };
    });
    const head = el("tr", {}, ["server", "role", "latest log entries, by term"].map((text) => el("th", { scope: "col" }, text)));
    return { root: el("table", { class: "logs" }, el("thead", { class: "unseen" }, head), el("tbody", {}, rows.map((it) => it.row))), rows };
  }

  draw(time, beat, position) {
    const told = beat?.kind === "note" && beat.lanes.includes(position) ? beat : null;
    const asked = beat?.kind === "ask" ? beat : null;
    // Where several lanes say the same, the first one does the talking.
    this.caption.show(told && told.lanes[0] === position ? told : null);
    const views = this.ring.draw(time, (told || asked)?.server ?? null);
    for (const counter of this.counters) {
      const value = counter.at(this.lane, time);
      say(counter.node, (counter.text || String)(value));
      say(counter.node.nextElementSibling, (value === 1 && counter.one) || counter.label);
      counter.node.parentElement.dataset.bad = value > (counter.bad ?? Infinity);
    }
    this.drawReader(time);
    this.drawOwnRead(time);
    this.drawClaims(time, position);
    const last = Math.max(...views.map((view) => view.log.reduce((sum, [, many]) => sum + many, view.base)));
    views.forEach((view, server) => this.drawLog(server, view, Math.max(0, last - cellsShown())));
  }

  // Shows the background client's last answer, or that it is still waiting.
  drawReader(time) {
    if (!this.reader) return;
    const asked = this.backgroundReads.slice(0, count(this.backgroundReads, time));
    const shown = asked.findLast((it) => it.answered !== null && it.answered <= time);
    const overdue = asked.slice(asked.indexOf(shown) + 1).findLast((it) => time - it.at > OVERDUE);

    let [kind, text] = ["", ""];
    if (overdue || shown?.value === null) [kind, text] = ["waits", `no answer from ${name((overdue ?? shown).server)}`];
    else if (shown) [kind, text] = returned(shown);
    this.reader.dataset.kind = kind;
    say(this.reader, text && `Background reads: ${text}`);
  }

  // Shows the outcome of the person's latest read.
  drawOwnRead(time) {
    if (!this.ownReader) return;
    const read = this.ownReads.findLast((it) => it.at <= time);
    const [kind, text] = read ? outcome(read, time) : ["", ""];
    this.ownReader.dataset.kind = kind;
    say(this.ownReader, text && `Your read at ${seconds(read.at)}: ${text}`);
  }

  // Names each claim that is broken by now, with a button that leads to its moment.
  drawClaims(time, position) {
    const broken = this.lane.claims.filter((claim) => claim.at <= time);
    this.claims.hidden = broken.length === 0 || this.stage.asks(time);
    if (broken.length === 0 || this.claims.dataset.count === String(broken.length)) return;
    this.claims.dataset.count = broken.length;

    const item = (it) => {
      const when = it.step === undefined ? `at ${seconds(it.at)}` : it.step ? `at step ${it.step}` : "from the start";
      return el("li", {}, el("a", { href: `#audit=${it.claim}`, title: it.sentence }, it.claim), " ",
        el("button", { type: "button", title: `Go to where ${it.claim} breaks`, onclick: () => this.stage.showBroken(it, position) }, when));
    };
    const worst = broken.find(({ claim }) => WORST.includes(claim)) ?? broken[0];
    this.claims.replaceChildren(el("p", {}, "✕ No longer true: “", marked(worst.sentence), "”"),
      el("ul", {}, [worst, ...broken.filter((it) => it !== worst)].map(item)));
  }

  // Every row leaves out the same first indices, so that the entries of one index stand in one column.
  drawLog(server, view, skipped) {
    const row = this.logs.rows[server];
    if (row.seen === view && row.skipped === skipped) return;
    row.skipped = skipped;
    row.seen = view;
    say(row.what, role(view, server));
    const key = JSON.stringify([skipped, view.base, view.log, view.commit, view.configurations]);
    if (row.key === key) return;
    row.key = key;
    const terms = view.log.flatMap(([term, many]) => Array(many).fill(term));
    const first = Math.max(0, skipped - view.base);
    const cells = terms.slice(first).map((term, i) => {
      const index = view.base + first + i + 1;
      const committed = index <= view.commit;
      const members = view.configurations.includes(index);
      const words = `entry ${index}, term ${term}${members ? ", members" : ""}${committed ? ", committed" : ""}`;
      const reign = this.lane.leaders.findIndex((it) => it.term === term);
      return el("span", { class: "cell", "data-colour": reign < 0 ? null : reign % 2, "data-committed": committed, title: words }, members ? `${term}m` : String(term));
    });
    const title = `a snapshot has replaced the entries up to ${view.base}`;
    const snapshot = Array.from({ length: Math.max(0, view.base - skipped) }, () => el("span", { class: "cell base", title }, "▤"));
    const earlier = Math.min(skipped, view.base + terms.length);
    const more = [el("span", { class: "more", title: view.base > 0 ? title : null }, earlier > 0 ? `${view.base > 0 ? "▤" : "+"}${earlier}` : "")];
    const empty = terms.length + view.base === 0 ? [el("span", { class: "more" }, "empty")] : [];
    row.cells.replaceChildren(...more, ...snapshot, ...cells, ...empty,
      el("span", { class: "unseen" }, `${view.base + terms.length} entries, ${view.commit} committed`));
  }
}

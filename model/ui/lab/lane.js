// Shows a lane: its picture with a caption, its counters and its logs.

import { Caption } from "./caption.js";
import { CRAMPED, el, indexAt, name, say, seconds } from "./dom.js";
import { Ring, role } from "./ring.js";

// The available counters: a label, the value at a time, and the limit above which the value is a
// bad sign.
const COUNTERS = {
  terms: { label: "new terms", at: (lane, time) => highest(lane, time) - highest(lane, 0), bad: 0 },
  elections: { label: "elections", at: (lane, time) => count(lane.elections, time) },
  leaderless: { label: "without a leader", at: without, bad: 0, text: seconds },
  // An election takes some tenths of a second. Here that is no problem: without an election, the
  // writes would wait forever.
  pause: { label: "without a leader", at: without, bad: 1e6, text: seconds },
  wait: { label: "longest wait for a commit", at: wait, bad: 1e6, text: seconds },
  commits: { label: "writes committed", at: (lane, time) => count(lane.commits, time) },
  contradicted: { label: "conflicting writes", at: (lane, time) => count(lane.contradicted, time), bad: 0 },
  fresh: { label: "correct reads", at: (lane, time) => answered(lane, time).filter((it) => it.value !== null && !it.stale).length },
  stale: { label: "stale reads", at: (lane, time) => answered(lane, time).filter((it) => it.stale).length, bad: 0 },
  silent: { label: "unanswered reads", at: (lane, time) => lane.reads.filter((it) => it.at <= time && it.value === null).length },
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
// The broken claims whose damage clients notice. One of them stands for all.
const WORST = ["StateMachineSafety", "LinearizableRead", "ElectionSafety"];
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

export class LaneView {
  constructor(lane, run, stage, position) {
    this.lane = lane;
    this.stage = stage;
    this.ring = new Ring(lane, run, stage);
    this.caption = new Caption(this.ring, stage.why);
    this.counters = SHOWN[run.scene.id].map((key) => ({ key, ...COUNTERS[key], node: el("dd", {}, "0") }));
    this.claims = el("p", { class: "broken", hidden: true });
    this.logs = this.buildLogs(run.settings.servers);
    const id = `lane-${position}`;
    this.root = el("section", { class: "lane", "aria-labelledby": id, "data-lane": position },
      el("div", { class: "head" },
        el("h2", { id }, lane.title),
        el("p", { class: "about", title: lane.rules.join("; ") }, lane.about || lane.rules.join("; ")),
        el("dl", { class: "counters" }, this.counters.map((counter) =>
          el("div", { "data-counter": counter.key }, counter.node, el("dt", {}, counter.label))))),
      el("div", { class: "picture" }, this.ring.root, this.caption.root),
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
      counter.node.parentElement.dataset.bad = value > (counter.bad ?? Infinity);
    }
    const broken = this.lane.claims.filter((claim) => claim.at <= time);
    this.claims.hidden = broken.length === 0 || this.stage.asks(time);
    if (broken.length) {
      const more = broken.length > 1 ? `, and ${broken.length - 1} more` : "";
      if (this.claims.dataset.count !== String(broken.length)) {
        this.claims.dataset.count = broken.length;
        const worst = broken.find(({ claim }) => WORST.includes(claim)) ?? broken[0];
        this.claims.replaceChildren(`✕ No longer true: “${worst.sentence}” (`, el("a", { href: `#audit=${worst.claim}` }, worst.claim), `${more})`);
      }
    }
    const last = Math.max(...views.map((view) => view.log.reduce((sum, [, many]) => sum + many, view.base)));
    views.forEach((view, server) => this.drawLog(server, view, Math.max(0, last - cellsShown())));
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

// Shows the timeline of all lanes above the player's slider: leaders, elections, commits, problems,
// and the moment at which the lanes part.

import { el, name, seconds } from "./dom.js";

export function timeline(run, lanes) {
  const end = run.settings.end * 1000;
  const percent = (span) => `${(span / end) * 100}%`;
  const mark = (kind, at, title, text = "") => {
    const node = el("span", { class: kind, title }, text);
    node.style.left = percent(at);
    return node;
  };
  const bar = (kind, from, until, title, text = "") => {
    const node = mark(kind, from, title, text);
    node.style.width = percent(until - from);
    return node;
  };
  const row = (lane) => {
    const reigns = lane.leaders.map((reign, i) => {
      const text = `${name(reign.server)}, term ${reign.term}`;
      const node = bar("reign", reign.from, reign.until, `${text}, from ${seconds(reign.from)} to ${seconds(reign.until)}`, text);
      node.dataset.colour = i % 2;
      // Of two leaders at the same time, both stay visible.
      node.dataset.beside = lane.leaders.slice(0, i).some((other) => other.until > reign.from);
      return node;
    });
    return el("div", { class: "row" },
      lanes.length > 1 ? el("span", { class: "lane-name" }, lane.title) : null,
      el("div", { class: "strip" },
        lane.leaderless.map(([from, until]) => bar("gap", from, until, `No leader from ${seconds(from)} to ${seconds(until)}`)),
        reigns,
        lane.commits.map((it) => mark("commit", it.at, `A write is committed at ${seconds(it.at)}`)),
        lane.elections.map((it) => mark("election", it.at, `${name(it.server)} calls an election at ${seconds(it.at)}`, "▲")),
        lane.reads.filter((read) => read.stale).map((it) => mark("wrong", it.at, `A stale read at ${seconds(it.at)}`, "✕")),
        lane.contradicted.map((it) => mark("wrong", it.at, `Two writes contradict each other at ${seconds(it.at)}`, "✕")),
        lane.claims.map((it) => mark("wrong", it.at, `${it.claim} is broken since ${seconds(it.at)}`, "✕"))));
  };
  const script = run.story.map((event) => mark("deed", event.at * 1000, `${seconds(event.at * 1000)}: ${event.text}`));
  const parts = run.apart !== null && lanes.length > 1 ? mark("apart", run.apart, "", "same faults, different rules") : null;
  if (parts) parts.dataset.side = run.apart > end / 2 ? "left" : "right";
  // Hides the answer of a question until somebody has answered it.
  const cover = run.ask ? bar("cover", run.ask.at, end, "", "?") : null;
  const all = el("div", { class: `timeline${parts ? " parts" : ""}`, "aria-hidden": "true" }, lanes.map(row), el("div", { class: "moments" }, script, parts), cover);
  const words = lanes.map((lane) => {
    const reigns = lane.leaders.map((reign) =>
      `${name(reign.server)} leads term ${reign.term} from ${seconds(reign.from)} to ${seconds(reign.until)}`);
    return `${lane.title}, over the whole scene: ${reigns.join("; ") || "no leader"}. Elections: ${lane.elections.length}. Commits: ${lane.commits.length}.`;
  });
  return el("div", {}, all, el("p", { class: "unseen" }, words.join(" ")));
}

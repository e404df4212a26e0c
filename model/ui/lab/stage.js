// The stage: clusters side by side, with a player below them. It contains no protocol logic: the
// engine runs the specification and returns the states of every server. The stage shows them, and
// sends each action as a longer script.

import { AddressBar, sealed } from "./address.js";
import { CRAMPED, byId, calm, data, el, marked, narrow, notify, say, sayMarked, seconds } from "./dom.js";
import { answer } from "./engine.js";
import { LaneView } from "./lane.js";
import { Menu } from "./menu.js";
import { drawPanels, drawSide, tickMembers } from "./panels.js";
import { Player } from "./player.js";
import { timeline } from "./timeline.js";

// The maximum length of a run, and how long it continues after an action, in milliseconds.
const [LONGEST, AFTER] = [60_000, 2_500];
// A repaired rule plays from this long before its first effect, in microseconds.
const BEFORE = 500_000;

export class Stage {
  constructor({ why }) {
    this.run = null;
    this.lanes = [];
    this.picked = 0;
    // The changed settings whose run has not arrived yet, as in an address.
    this.changes = {};
    this.why = why;
    this.addressBar = new AddressBar(() => (this.isSettled() ? this.address() : null));
    this.menu = new Menu(this);
    this.player = new Player(byId("player"), {
      onTime: (time, beat) => this.draw(time, beat),
      onPlaying: (playing) => { if (playing) this.menu.close(); },
      onAsk: (beat) => this.ask(beat),
      onOver: () => this.over(),
      onEnd: () => this.extend(),
    });
    addEventListener("resize", () => this.lanes.forEach((lane) => lane.caption.place()));
    CRAMPED.addEventListener("change", () => this.run && this.show(this.run, this.player.time));
  }

  // Shows the run that this address describes, unless another address was opened meanwhile.
  async open(hash, room, { keep = false, remark, current }) {
    const query = new URLSearchParams(hash);
    const [print, time, rule] = [query.get("run"), query.get("t"), query.get("rule")];
    ["t", "rule"].forEach((key) => query.delete(key));
    const bug = query.get("break");
    const unknown = `There is no bug "${bug}". Is the link incomplete? The audit lists all bugs.`;
    const next = room === "break" ? { story: [], ...await data(`break/${encodeURIComponent(bug)}.json`, unknown) }
      : JSON.parse(await answer(query.toString()));
    if (!current()) return;
    this.changes = {};
    // The sandbox has come to its end, and nobody has paused it since.
    const continues = keep && this.player.extending;
    this.player.pause();
    const moved = !keep && this.run?.address !== next.address;
    const repaired = room === "break" && rule === "on" && time === null;
    const start = repaired ? Math.max(0, (next.apart ?? 0) - BEFORE) : (Number(time) || 0) * 1000;
    const at = keep ? this.player.time : start;
    this.room = room;
    this.kept = rule === "on";
    if (!keep) this.answered = null;
    this.show(next, at);
    if (print && print !== next.fingerprint) {
      notify(el("strong", {}, "This link was made for another version of Quorate."),
        " It now gives a different run. This page shows the new one.");
    } else if (next.note || remark) {
      notify(next.note ?? remark);
    }
    // A scene starts by itself, unless the link names a moment.
    const begins = repaired || (moved && time === null && (room !== "sandbox" || next.script.length > 0));
    if (continues || (begins && !calm())) this.player.toggle();
  }

  // Shows the last run again, after a change that could not be made.
  undo(why) {
    this.changes = {};
    this.player.pause();
    this.show(this.run, this.player.time);
    history.replaceState(null, "", this.address());
    this.addressBar.adopt();
    notify(el("strong", {}, "The run is unchanged."), " ", why);
  }

  // The mutant that a cluster runs, if it runs one.
  mutant(position) {
    if (this.room === "break") return position === 0 ? this.run.broken.name : undefined;
    return this.run.lanes[position].switches.split("-")[1];
  }

  leave() {
    this.player.pause();
    this.menu.close();
    this.run = null;
    byId("stage").hidden = true;
    byId("controls").hidden = true;
  }

  show(next, time) {
    const focus = focused();
    this.menu.close();
    byId("ask").hidden = true;
    this.run = next;
    if (this.picked >= next.settings.servers) this.picked = 0;
    byId("stage").hidden = false;
    byId("controls").hidden = false;
    document.body.dataset.scene = next.scene.id;
    document.title = `${next.scene.title}: Quorate lab`;
    say(byId("title"), next.scene.title);
    say(byId("question"), this.room === "break" ? `The bug: ${next.scene.question}` : next.scene.question);
    byId("lead").replaceChildren(...marked(next.scene.lead).flat());
    const shown = this.room === "break" && !this.kept ? next.lanes.slice(0, 1) : next.lanes;
    this.lanes = shown.map((lane, position) => new LaneView(lane, next, this, position));
    byId("lanes").replaceChildren(...this.lanes.map((lane) => lane.root));
    byId("clusters").dataset.lanes = shown.length;
    drawSide(byId("side"), this);
    byId("clusters").dataset.side = !byId("side").hidden;
    drawPanels(byId("panels"), this);
    const beats = beatsOf(next, shown);
    this.player.load({
      end: next.settings.end * 1000, beats, time,
      fine: shown.flatMap((lane) => lane.messages.flatMap((message) => [message.sent, message.until])),
      timeline: timeline(next, shown),
    });
    const again = focus && document.querySelector(focus);
    if (again) again.focus({ preventScroll: true });
  }

  draw(time, beat) {
    if (!this.run) return;
    this.beat = beat;
    this.addressBar.update();
    this.lanes.forEach((lane, position) => lane.draw(time, beat, position));
    if (this.room === "sandbox") tickMembers(this.run.lanes[0], time);
    if (beat?.lanes) this.follow(beat.lanes[0]);
    this.drawHappening(time, beat);
    this.drawResult(time);
    byId("player").dataset.asks = this.asks(time);
    if (beat && beat.kind !== "ask") byId("ask").hidden = true;
    // Announces what has just happened to screen readers.
    if (beat && beat !== this.spoken && time - beat.at < 50_000) {
      this.spoken = beat;
      const where = beat.lanes?.length === 1 && this.lanes.length > 1 ? `${this.lanes[beat.lanes[0]].lane.title}: ` : "";
      say(byId("spoken"), where + beat.text);
    }
  }

  // A phone shows one cluster at a time: the one that the caption is about.
  follow(position) {
    if (!narrow() || !this.player.playing || this.lanes.length < 2 || position === this.followed) return;
    this.followed = position;
    this.lanes[position].root.scrollIntoView({ behavior: calm() ? "auto" : "smooth", block: "start" });
  }

  // The last event of the script, together with the events just before it.
  drawHappening(time, beat) {
    const past = this.run.story.filter((event) => event.at * 1000 <= time);
    const last = past[past.length - 1];
    const texts = past.filter((event) => last.at - event.at < 30).map((event) => event.text);
    const parted = this.lanes.length > 1 && this.run.apart !== null && this.run.apart <= time;
    const since = parted && (!last || this.run.apart >= last.at * 1000);
    const text = last ? `${seconds(last.at * 1000)}  ${texts.join(" ")}` : this.room === "break" ? "" : "All links work.";
    say(byId("happening"), since ? `${text}  Same faults, different rules: from here on the clusters differ.`.trim() : text);
    byId("happening").dataset.now = beat?.kind === "event";
  }

  drawResult(time) {
    const over = time >= this.player.end;
    const answered = this.run.ask && !this.unanswered();
    byId("lead").hidden = over || answered;
    byId("happening").hidden = over;
    byId("answer").hidden = over || !answered;
    byId("result").hidden = !over;
    byId("result").dataset.reached = over && this.run.verdict.reached;
    byId("result").dataset.bad = this.room === "break";
    if (answered) say(byId("answer"), `Your answer: “${this.run.ask.answers[this.answered]}”. Now watch.`);
    const said = !answered ? ""
      : this.answered === this.run.ask.right ? "You were right. " : `Not quite: you said “${this.run.ask.answers[this.answered]}”. `;
    if (!over) return;
    this.offerNext();
    say(byId("moral"), said + (this.run.verdict.reached ? this.run.scene.moral : ""));
    const sound = this.room === "break" && this.kept && this.run.lanes[1].claims.length === 0;
    sayMarked(byId("sentence"), this.run.verdict.sentence + (sound ? " With the rule on, the same events do no harm." : ""));
  }

  // Whether a question is still to come, so that nothing may give its answer away.
  asks(time) {
    return Boolean(this.run.ask) && this.unanswered() && time <= this.run.ask.at;
  }

  unanswered() {
    return this.answered === null || this.answered === undefined;
  }

  // Stops at a question, unless the person has answered it.
  ask({ text, answers, server }) {
    if (!this.unanswered()) return false;
    const choose = (choice) => {
      this.answered = choice;
      byId("ask").hidden = true;
      this.player.toggle();
    };
    byId("ask").replaceChildren(
      el("p", { class: "eyebrow" }, "What do you think?"),
      el("p", { id: "ask-text" }, text),
      el("div", { class: "answers" }, answers.map((it, i) => el("button", { type: "button", onclick: () => choose(i) }, it))));
    byId("ask").dataset.server = server;
    byId("ask").hidden = false;
    byId("ask").focus({ preventScroll: true });
    return true;
  }

  // The scene after this one, for those who have seen it to the end.
  offerNext() {
    const here = document.querySelector("#scenes [aria-current]")?.parentElement.nextElementSibling?.firstElementChild;
    byId("next").hidden = this.room !== "learn" || !here;
    if (!byId("next").hidden) {
      byId("next").hash = here.hash;
      say(byId("next"), `Next: ${here.lastChild.textContent}`);
    }
  }

  over() {
    byId("question").scrollIntoView({ behavior: calm() ? "auto" : "smooth", block: "nearest" });
    say(byId("spoken"), `${byId("moral").textContent} ${byId("sentence").textContent}`);
  }

  // The sandbox continues by itself, up to the maximum length of a run.
  extend() {
    const end = Math.min(LONGEST, this.run.settings.end + AFTER);
    if (this.room !== "sandbox" || end <= this.run.settings.end) return false;
    history.replaceState(null, "", this.changed({ end: String(end) }));
    this.reload({ keep: true });
    return true;
  }

  seek(time) {
    this.player.pause();
    this.player.seek(time);
  }

  // Shows the moment at which a claim breaks in a lane, with that lane's caption.
  showBroken(claim, position) {
    this.player.pause();
    this.player.seek(claim.at, this.player.beats.findLastIndex((beat) => beat.at === claim.at && beat.lanes?.[0] === position));
  }

  // Adds events at the current time and runs everything again. The future changes from here on.
  act(events) {
    if (this.room === "break") return;
    const at = Math.round(this.player.time / 1000);
    this.player.pause();
    this.player.seek(at * 1000);
    const words = [...this.events(), ...events.map((event) => `${at}.${event}`)];
    const end = Math.min(LONGEST, Math.max(Number(this.setting("end")), at + AFTER));
    this.change({ script: words.join("_"), end: String(end) });
  }

  // Takes these events out of the script.
  remove(words) {
    const events = this.events();
    for (const word of words.filter((it) => events.includes(it))) events.splice(events.indexOf(word), 1);
    this.change({ script: events.join("_") });
  }

  // A setting as in an address. It includes each change so far, also if that run has not arrived yet.
  setting(key) {
    const { settings, lanes, script } = this.run;
    const lists = {
      trips: settings.trips.join("."),
      lanes: lanes.map((lane) => lane.switches).join("_"),
      script: script.map((event) => event.word).join("_"),
    };
    return this.changes[key] ?? lists[key] ?? String(settings[key]);
  }

  events() {
    return this.setting("script").split("_").filter(Boolean);
  }

  // Notes these changes, and returns the hash of the run with all changes so far.
  changed(settings) {
    Object.assign(this.changes, settings);
    const all = new URLSearchParams({ ...Object.fromEntries(new URLSearchParams(this.run.address)), ...this.changes });
    return sealed(`${all}&t=${Math.round(this.player.time / 1000)}`);
  }

  // Runs everything again with other settings, and then shows the remark.
  change(settings, remark) {
    history.pushState(null, "", this.changed(settings));
    this.reload({ keep: true, remark }).then(() => this.addressBar.update());
  }

  // The address of the current view. It contains the run's settings, its fingerprint and the time.
  address() {
    const rule = this.room === "break" && this.kept ? "&rule=on" : "";
    return sealed(`${this.run.address}${rule}&run=${this.run.fingerprint}&t=${Math.ceil(this.player.time / 1000)}`);
  }

  link() {
    return location.href.split("#")[0] + this.address();
  }

  // Whether the stage shows a run, and no other one is loading.
  isSettled() {
    return this.run !== null && document.body.dataset.ready === "true";
  }

  nextScene(by) {
    const links = [...document.querySelectorAll("#scenes a")];
    const here = links.findIndex((link) => link.hasAttribute("aria-current"));
    if (here >= 0) location.hash = links[(here + by + links.length) % links.length].hash;
  }

  // Handles the keys of the stage. A focused element that uses the key itself has priority.
  onKey(event) {
    if (!this.run) return;
    const target = event.target;
    if (event.key === "Escape") return this.menu.close(true);
    if (target.closest("select, input:not([type=range]), textarea")) return;
    if (event.key === " " && target.closest("button, a, summary, [role=button]")) return;
    if (target.type === "range" && event.key !== " " && /^(Arrow|Home|End)/.test(event.key)) return;
    const digit = /^[0-6]$/.test(event.key) && Number(event.key) < this.run.settings.servers;
    const own = (verb) => () => this.act([`${verb}.${this.picked}`]);
    const keys = {
      " ": () => this.player.toggle(),
      ArrowRight: () => this.player.step(1, event.shiftKey),
      ArrowLeft: () => this.player.step(-1, event.shiftKey),
      Home: () => this.seek(0),
      End: () => this.seek(this.player.end),
      "+": () => this.player.faster(1), "=": () => this.player.faster(1), "-": () => this.player.faster(-1),
      i: own("isolate"), c: own("crash"), r: own("restart"),
      h: () => this.act(["heal"]), w: () => this.act(["propose"]),
      "[": () => this.nextScene(-1), "]": () => this.nextScene(1),
    };
    const action = digit ? () => this.lanes[0].ring.open(Number(event.key)) : keys[event.key];
    if (!action) return;
    event.preventDefault();
    action();
  }
}

// A selector for the focused element, to restore the focus after the page is built again.
function focused() {
  const it = document.activeElement;
  if (it.id) return `#${it.id}`;
  const lane = it.closest("[data-lane]");
  return lane && it.dataset.server ? `[data-lane="${lane.dataset.lane}"] [data-server="${it.dataset.server}"]` : "";
}

// Whether a note says more than the ones before it. What repeats itself with other numbers, such as one
// failed election after another, is read twice after each event of the script.
function isNew(run) {
  const times = new Map();
  return ({ at, text, tone }) => {
    const since = run.script.filter((event) => event.at * 1000 <= at).length;
    const key = `${since} ${text.replace(/\b(term )?\d+/g, "#")}`;
    times.set(key, (times.get(key) ?? 0) + 1);
    return tone !== "quiet" && times.get(key) <= 2;
  };
}

// The moments with something to read, in order. Where two lanes say the same, one beat is enough.
function beatsOf(run, lanes) {
  const beats = run.story.map((event) => ({ kind: "event", at: event.at * 1000, text: event.text }));
  // Of what a server does in one moment, the last note is the most important one.
  const foremost = (note, i, notes) => !notes.slice(i + 1).some((other) => other.at === note.at && other.server === note.server);
  lanes.forEach((lane, position) => lane.notes.filter(foremost).filter(isNew(run)).forEach((note) => {
    const same = beats.find((beat) => beat.kind === "note" && beat.at === note.at && beat.text === note.text);
    if (same) same.lanes.push(position);
    else beats.push({ ...note, kind: "note", lanes: [position] });
  }));
  // Each broken claim has a caption at its moment.
  lanes.forEach((lane, position) => lane.claims.forEach(({ at, claim }) => {
    if (beats.some((beat) => beat.at === at && beat.lanes?.[0] === position)) return;
    const note = lane.notes.findLast((it) => it.at === at) ?? { at, server: null, text: "" };
    beats.push({ ...note, text: `${note.text} This breaks ${claim}.`.trim(), tone: "bad", kind: "note", lanes: [position] });
  }));
  if (run.ask) beats.push({ ...run.ask, kind: "ask" });
  const rank = { event: 0, note: 1, ask: 2 };
  return beats.sort((a, b) => a.at - b.at || rank[a.kind] - rank[b.kind] || (a.lanes?.[0] ?? 0) - (b.lanes?.[0] ?? 0));
}


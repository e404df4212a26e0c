// Draws the servers of a lane in a ring, with their links and the messages under way. Everything in
// the picture can be clicked.

import { CRAMPED, calm, indexAt, name, svg } from "./dom.js";

const NODE = 27;
// The distance between the two directions of a link.
const APART = 5;
// The height of a message's label.
const LABEL = 16;
// How long a lost message stays visible, in microseconds.
const LOST = 60_000;

const ROLES = {
  follower: "follower", "pre-candidate": "pre-candidate", candidate: "candidate", leader: "leader",
};
// The messages with a label. All others are small marks.
const LABELS = { ask: "pre-vote?", vote: "vote?", lead: "take over", read: "read?", yes: "yes", no: "no" };

// The role of a server in words.
export function role(view, server) {
  if (view.stopped) return "stopped";
  if (!view.up) return "down";
  if (!view.votes && view.role === "follower") return view.members.learners?.includes(server) ? "learner" : "not a member";
  return ROLES[view.role];
}

// The time on a server's clock at this time of the scene.
export function clockAt(view, time) {
  const [since, shows, rate] = view.clock;
  return shows + ((time - since) * rate) / 100;
}

// The size of the picture, and the place of each server in it.
function arrange(count) {
  if (count === 1) return { width: 600, height: 200, places: [[300, 90]] };
  if (count === 2) return { width: 600, height: 240, places: [[170, 70], [430, 70]] };
  if (count === 3) return { width: 540, height: 298, places: [[270, 58], [395, 228], [145, 228]] };
  const [x, y, across, down] = [300, 156, 132, 102];
  const places = Array.from({ length: count }, (_, i) => {
    const angle = (i / count) * 2 * Math.PI - Math.PI / 2;
    return [x + across * Math.cos(angle), y + down * Math.sin(angle)];
  });
  // With an even number, one server stands at the very bottom, and its labels need more room.
  return { width: 600, height: count % 2 ? 308 : 326, places };
}

export class Ring {
  constructor(lane, run, stage) {
    this.lane = lane;
    this.run = run;
    this.stage = stage;
    this.count = run.settings.servers;
    // Where the members change, each server says how many it counts.
    this.grows = new Set(lane.tracks.flat().filter((view) => view.votes).map((view) => view.members.voters.length)).size > 1;
    const { width, height, places } = arrange(this.count);
    Object.assign(this, { width, height, places });
    this.blobs = svg("g", {});
    this.lines = svg("g", {});
    this.moving = svg("g", { class: "moving" });
    this.servers = this.places.map((_, server) => this.server(server));
    this.links = this.buildLinks();
    // In a narrow window, the captions stand below the picture, so it needs no space at its sides.
    const side = CRAMPED.matches ? Math.min(...places.map((place) => place[0])) - 74 : 0;
    this.root = svg("svg", {
      viewBox: `${side} 0 ${width - 2 * side} ${height}`, class: "ring", role: "group",
      "aria-label": `The servers of ${lane.title}`,
    }, this.blobs, this.lines, this.moving, this.servers.map((server) => server.group));
    this.pool = [];
  }

  // The free space beside a server, for its caption.
  beside(server) {
    const { width, height, count } = this;
    const [x, y] = this.places[server ?? 0];
    const middle = width / 2;
    if (count === 1) return { side: "right", left: x + 50, width: width - x - 54, x, y };
    if (count === 2) return { side: "below", left: x - 150, width: 300, x, y: y + 70 };
    if (count === 3 && server) {
      const left = x > middle ? middle + 64 : 2;
      return { side: "above", left, width: middle - 66, x, y: y - NODE - 16 };
    }
    if (Math.abs(x - middle) < 9) {
      // The server above, or below, has the corner to its right.
      const left = y < height / 2 || count === 4 ? middle + 52 : x + 150;
      const next = this.places[1][1] - NODE - 8;
      return { side: "right", left, width: width - left - 2, x, y, bottom: y < next ? next : height };
    }
    const gap = NODE + 15;
    return x > middle ? { side: "right", left: x + gap, width: width - x - gap - 2, x, y }
      : { side: "left", left: 2, width: x - gap - 2, x, y };
  }

  // The ends of a directed link, slightly beside those of the other direction.
  ends(from, to) {
    const [[ax, ay], [bx, by]] = [this.places[from], this.places[to]];
    const length = Math.hypot(bx - ax, by - ay);
    const [ux, uy] = [(bx - ax) / length, (by - ay) / length];
    const [ox, oy] = [-uy * APART, ux * APART];
    const edge = NODE + 5;
    return [ax + ux * edge + ox, ay + uy * edge + oy, bx - ux * edge + ox, by - uy * edge + oy];
  }

  buildLinks() {
    const links = [];
    for (let from = 0; from < this.count; from += 1) {
      for (let to = 0; to < this.count; to += 1) {
        if (from === to) continue;
        const [x1, y1, x2, y2] = this.ends(from, to);
        const [mx, my] = [x1 + (x2 - x1) * 0.3, y1 + (y2 - y1) * 0.3];
        const [cx, cy] = [0, 1].map((axis) => (this.places[from][axis] + this.places[to][axis]) / 2);
        const cross = (kind, x, y, r) => svg("path", { class: kind, d: `M${x - r} ${y - r}l${2 * r} ${2 * r}m0 ${-2 * r}l${-2 * r} ${2 * r}` });
        const group = svg("g", { class: "link", onclick: (event) => this.stage.menu.link(event, this, from, to) },
          svg("line", { class: "line", x1, y1, x2, y2 }), svg("line", { class: "touch", x1, y1, x2, y2 }),
          cross("cross", mx, my, 4), from < to ? cross("middle", cx, cy, 6) : null);
        this.lines.append(group);
        links.push({ from, to, group });
      }
    }
    return links;
  }

  // Opens the actions of a server.
  open(server, event) {
    this.stage.menu.server(event, this, server);
  }

  server(server) {
    const [x, y] = this.places[server];
    const shapes = {
      follower: svg("circle", { r: NODE }),
      "pre-candidate": svg("circle", { r: NODE }),
      candidate: svg("path", { d: diamond(NODE * 1.28) }),
      leader: svg("path", { d: hexagon(NODE * 1.16) }),
    };
    for (const [key, shape] of Object.entries(shapes)) shape.setAttribute("class", `shape ${key}`);
    const timer = svg("path", { class: "timer" });
    const id = svg("text", { class: "id", y: -2 }, name(server));
    const term = svg("text", { class: "term", y: 12 }, "");
    const label = svg("text", { class: "role", y: NODE + 21 }, "");
    const extra = svg("text", { class: "extra", y: NODE + 35 }, "");
    const cross = svg("path", { class: "down", d: "M-19 -19L19 19M19 -19L-19 19" });
    const group = svg("g", {
      class: "server", transform: `translate(${x} ${y})`, tabindex: 0, role: "button", "data-server": server,
      onclick: (event) => this.open(server, event),
      onkeydown: (event) => {
        if (event.key === "Enter" || event.key === " ") {
          event.preventDefault();
          event.stopPropagation();
          this.open(server);
        }
      },
    }, svg("circle", { class: "halo", r: NODE + 9 }), timer, Object.values(shapes), cross, id, " ", term, " ", label, " ", extra);
    return { group, timer, term, label, extra, seen: null };
  }

  view(server, time) {
    const track = this.lane.tracks[server];
    return track[Math.max(0, indexAt(track, time))];
  }

  // Draws the cluster at this time, and highlights the server that the caption is about.
  draw(time, told) {
    const views = this.places.map((_, server) => this.view(server, time));
    views.forEach((view, server) => this.drawServer(server, view, time, told === server));
    this.drawLinks(time);
    this.drawMajorities(views);
    this.drawMessages(time);
    return views;
  }

  drawServer(server, view, time, told) {
    const drawn = this.servers[server];
    const own = clockAt(view, time);
    const e = this.run.settings.election * 1000;
    const leads = view.role === "leader";
    const [left, whole] = leads ? [view.lease === null ? 0 : view.lease - own, e] : [view.timer - own, 2 * e];
    const part = view.up ? Math.max(0, Math.min(1, left / whole)) : 0;
    drawn.timer.setAttribute("d", arc(NODE + 6, part));
    drawn.timer.classList.toggle("lease", leads);
    const held = view.lease !== null && view.up;
    const lease = !held ? "" : left > 0 ? "lease" : "lease expired";
    const rate = view.clock[2] === 100 ? "" : `clock ${view.clock[2]} %`;
    const { voters, outgoing = [] } = view.members;
    const counts = this.grows && view.votes ? `counts ${outgoing.length ? `${outgoing.length} and ` : ""}${voters.length}` : "";
    const extra = [rate, lease, counts, view.snapshot ? "writes a snapshot" : ""].filter((text) => text).join(", ");
    const key = `${extra}|${told}`;
    if (drawn.seen === view && drawn.key === key) return;
    drawn.seen = view;
    drawn.key = key;
    const what = role(view, server);
    drawn.group.dataset.role = view.up ? view.role : "down";
    drawn.group.dataset.colour = leads ? this.colour(server, view) : "";
    drawn.group.classList.toggle("told", told);
    drawn.term.textContent = `term ${view.term}`;
    drawn.label.textContent = what;
    drawn.extra.textContent = extra;
    const known = view.role === "follower" && view.up && view.leader !== null
      ? `, follows ${name(view.leader)}` : "";
    // Speech input needs the visible words, in their order.
    drawn.group.setAttribute("aria-label",
      `${name(server)}, term ${view.term}, ${what}${extra ? `, ${extra}` : ""}${known}`);
  }

  isCut(from, to, time) {
    // A cut that is never healed includes the last moment.
    const lasts = ({ until }) => time < until || until === this.run.settings.end * 1000;
    return this.run.cuts.some((it) => it.from === from && it.to === to && it.at <= time && lasts(it));
  }

  drawLinks(time) {
    const cut = (from, to) => this.isCut(from, to, time);
    for (const { from, to, group } of this.links) {
      group.classList.toggle("cut", cut(from, to));
      group.classList.toggle("both", cut(from, to) && cut(to, from));
    }
  }

  // Draws an area around each leader and its supporters. The colour shows whether they are a
  // majority.
  drawMajorities(views) {
    const leaders = views.map((view, server) => ({ view, server, colour: this.colour(server, view) }))
      .filter(({ view }) => view.up && view.role === "leader");
    const key = leaders.map(({ view, server }) => `${server}:${view.support}:${view.decides}`).join(";");
    if (key === this.majorities) return;
    this.majorities = key;
    this.blobs.replaceChildren(...leaders.flatMap(({ view, server, colour }) => {
      const points = around(view.support.map((id) => this.places[id]));
      const d = `M${points.map((point) => point.join(" ")).join("L")}Z`;
      const kind = `blob c${colour} ${view.decides ? "full" : "short"}`;
      const title = `${view.support.map(name).join(" ")}: ${view.decides ? `a majority, so ${name(server)} can commit writes` : `no majority, so ${name(server)} cannot commit writes`}`;
      return [svg("path", { class: `${kind} edge`, d }), svg("path", { class: kind, d }, svg("title", {}, title))];
    }));
  }

  // The colour of a leader, 0 or 1. Each new leader gets the other one, here and in the timeline.
  colour(server, view) {
    return this.lane.leaders.findIndex((reign) => reign.server === server && reign.term === view.term) % 2;
  }

  drawMessages(time) {
    const shown = [];
    const still = calm();
    // On a phone the ring is small, so its messages are drawn larger.
    this.scale = CRAMPED.matches ? 1.4 : 1;
    for (const message of this.lane.messages) {
      if (message.sent > time) break;
      const gone = message.until + (message.lost ? LOST : 0);
      if (gone > time) shown.push(message);
    }
    // The labels so far: those below the servers, the caption, then from the newest message to the oldest. A
    // message whose label would cover another one becomes a small mark.
    const labels = this.servers.flatMap(({ label, extra }, server) => [[label, 17], [extra, 31]]
      .filter(([{ textContent }]) => textContent)
      .map(([{ textContent }, below]) => ({ x: this.places[server][0], y: this.places[server][1] + NODE + below, width: 7.5 * textContent.length })));
    if (this.caption) labels.push(this.caption);
    shown.reverse().forEach((message, position) => {
      const mark = this.mark(position);
      const at = message.lost ? Math.min(time, message.until) : time;
      const lost = message.lost && time >= message.until;
      const whole = Math.max(1, message.due - message.sent);
      const part = still ? (lost ? 0.5 : 0.62) : Math.max(0, Math.min(1, (at - message.sent) / whole));
      this.place(mark, message, part, lost, labels);
    });
    this.pool.slice(shown.length).forEach((mark) => mark.group.setAttribute("display", "none"));
  }

  mark(position) {
    if (this.pool[position]) return this.pool[position];
    const title = svg("title", {});
    const text = svg("text", { y: 3.5 });
    const parts = {
      beat: svg("circle", { r: 3.2 }),
      ok: svg("circle", { r: 2.8 }),
      small: svg("circle", { r: 4 }),
      entries: svg("rect", { x: -4.5, y: -4.5, width: 9, height: 9, rx: 2 }),
      pill: svg("rect", { y: -LABEL / 2, height: LABEL, rx: LABEL / 2 }),
      cross: svg("path", { d: "M-5 -5L5 5M5 -5L-5 5" }),
      arrow: svg("path", { d: "M7 -4L13 0L7 4" }),
    };
    for (const [key, part] of Object.entries(parts)) part.setAttribute("class", key);
    const group = svg("g", { class: "message", onclick: (event) => this.stage.menu.message(event, this, mark.shown) },
      title, svg("circle", { class: "touch", r: 11 }), Object.values(parts), text);
    // Newer messages are on top.
    this.moving.prepend(group);
    const mark = { group, title, text, arrow: parts.arrow, pill: parts.pill };
    this.pool.push(mark);
    return mark;
  }

  place(mark, message, part, lost, labels) {
    const [x1, y1, x2, y2] = this.ends(message.from, message.to);
    const label = lost ? "" : LABELS[message.kind] || "";
    const [width, height] = label ? [14 + 6 * Math.max(3, label.length), LABEL].map((side) => side * this.scale) : [0, 0];
    // Half of the label, measured along the link. The label stays clear of the servers at both ends.
    const length = Math.hypot(x2 - x1, y2 - y1);
    const [ux, uy] = [Math.abs(x2 - x1) / length, Math.abs(y2 - y1) / length];
    const half = Math.min(0.5, (width * ux + height * uy) / 2 / length);
    const at = half + part * (1 - 2 * half);
    const [x, y] = [x1 + (x2 - x1) * at, y1 + (y2 - y1) * at];
    const free = label && labels.every((it) => Math.abs(it.x - x) > (it.width + width) / 2 + 2 || Math.abs(it.y - y) > ((it.height ?? height) + height) / 2 + 2);
    if (free) labels.push({ x, y, width });
    mark.group.classList.toggle("labelled", Boolean(free));
    mark.group.removeAttribute("display");
    mark.group.setAttribute("transform", `translate(${x.toFixed(1)} ${y.toFixed(1)}) scale(${this.scale})`);
    const turn = (Math.atan2(y2 - y1, x2 - x1) * 180) / Math.PI;
    mark.arrow.setAttribute("transform", `rotate(${turn.toFixed(0)})`);
    if (mark.shown === message && mark.lost === lost) return;
    mark.shown = message;
    mark.lost = lost;
    mark.group.dataset.kind = lost ? "lost" : message.kind;
    mark.title.textContent = `${message.text}${lost ? ", lost" : ""}`;
    mark.text.textContent = label;
    mark.pill.setAttribute("width", width / this.scale);
    mark.pill.setAttribute("x", -width / this.scale / 2);
  }
}

function diamond(r) {
  return `M0 ${-r}L${r} 0L0 ${r}L${-r} 0Z`;
}

function hexagon(r) {
  const corner = (i) => [Math.cos((i * Math.PI) / 3) * r, Math.sin((i * Math.PI) / 3) * r];
  return `M${[0, 1, 2, 3, 4, 5].map((i) => corner(i).map((n) => n.toFixed(1)).join(" ")).join("L")}Z`;
}

// A part of a circle, starting at the top.
function arc(r, part) {
  if (part <= 0) return "";
  if (part >= 0.999) return `M0 ${-r}A${r} ${r} 0 1 1 -0.01 ${-r}`;
  const angle = part * 2 * Math.PI;
  return `M0 ${-r}A${r} ${r} 0 ${part > 0.5 ? 1 : 0} 1 ${(r * Math.sin(angle)).toFixed(1)} ${(-r * Math.cos(angle)).toFixed(1)}`;
}

// The points, sorted by their angle around their centre.
function around(points) {
  const middle = [0, 1].map((axis) => points.reduce((sum, point) => sum + point[axis], 0) / points.length);
  const angle = ([x, y]) => Math.atan2(y - middle[1], x - middle[0]);
  return [...points].sort((a, b) => angle(a) - angle(b));
}

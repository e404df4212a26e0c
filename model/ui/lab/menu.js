// The actions of whatever a person clicks in the picture: a server, a link or a message.

import { byId, el, name } from "./dom.js";
import { role } from "./ring.js";

// Whether a server may be elected. A removed voter may, until it knows that its removal is committed
// (thesis §4.2.2).
function mayStand(lane, server, view) {
  if (view.votes || lane.switches.includes("NonVoterCampaigns")) return true;
  const latest = view.configurations.at(-1) ?? 0;
  const before = lane.tracks[server].findLast((it) => it.at < view.at && (it.configurations.at(-1) ?? 0) < latest);
  return latest > view.commit && Boolean(before?.votes);
}

// Whether a server may succeed the leader. The leader's configuration decides, if a server leads.
function maySucceed(views, server) {
  const leaders = views.filter((view) => view.up && view.role === "leader");
  return (leaders.length ? leaders : [views[server]]).some((view) => view.members.voters.includes(server));
}

export class Menu {
  constructor(stage) {
    this.stage = stage;
    this.root = byId("menu");
    document.addEventListener("click", (event) => {
      if (!this.root.hidden && event !== this.opened && !this.root.contains(event.target)) this.close();
    });
  }

  button(text, events, id) {
    return el("button", { type: "button", id, onclick: () => { this.close(); this.stage.act([events].flat()); } }, text);
  }

  // Offers only the actions that can have an effect now.
  server(event, ring, server) {
    const { time } = this.stage.player;
    const views = ring.places.map((_, each) => ring.view(each, time));
    const view = views[server];
    const others = ring.places.map((_, other) => other).filter((other) => other !== server);
    const cuts = (other) => [ring.isCut(server, other, time), ring.isCut(other, server, time)];
    const isCut = (other) => cuts(other).includes(true);
    const link = (verb, other) => [`${verb}.${server}.${other}`, `${verb}.${other}.${server}`];
    const isAnyCut = ring.links.some(({ from, to }) => ring.isCut(from, to, time));
    this.stage.picked = server;

    const rate = view.clock[2];
    const follows = view.up && view.role !== "leader";
    const actions = [
      [view.up, "Crash", `crash.${server}`, "do-crash"],
      [!view.up && !view.stopped, "Restart", `restart.${server}`, "do-restart"],
      [others.flatMap(cuts).includes(false), "Isolate", `isolate.${server}`, "do-isolate"],
      [follows && mayStand(ring.lane, server, view), "Start an election", `campaign.${server}`, "do-campaign"],
      [follows && maySucceed(views, server), "Make it leader", `transfer.${server}`, "do-transfer"],
      [view.up, "Read from it", `read.${server}`, "do-read"],
      [view.up && !view.snapshot, "Write a snapshot", `snapshot.${server}.800`, "do-snapshot"],
      [rate === 100, "Slow its clock", `rate.${server}.50`, "do-slow"],
      [rate === 100, "Speed up its clock", `rate.${server}.150`, "do-fast"],
      [rate !== 100, "Correct its clock", `rate.${server}.100`, "do-correct"],
    ];
    this.open(event, ring.servers[server].group, `${name(server)}: ${role(view, server)}, term ${view.term}`,
      el("div", { class: "buttons" }, actions.filter(([isOffered]) => isOffered).map(([, ...action]) => this.button(...action))),
      others.length ? el("div", { class: "links" }, el("span", {}, "Cut or heal the link to"), others.map((other) =>
        this.button(`${isCut(other) ? "✕ " : ""}${name(other)}`, link(isCut(other) ? "heal" : "cut", other), `link-${other}`))) : null,
      isAnyCut ? el("div", { class: "buttons" }, this.button("Heal all links", "heal", "do-heal")) : null);
  }

  link(event, ring, from, to) {
    const cut = ring.isCut(from, to, this.stage.player.time);
    const verb = cut ? "heal" : "cut";
    const word = cut ? "Heal" : "Cut";
    this.open(event, null, `The link from ${name(from)} to ${name(to)}`,
      el("div", { class: "buttons" },
        this.button(`${word} this direction`, `${verb}.${from}.${to}`, "do-link"),
        this.button(`${word} both directions`, [`${verb}.${from}.${to}`, `${verb}.${to}.${from}`], "do-link-both"),
        cut ? null : this.button("Lose the next message", `drop.${from}.${to}.99`, "do-drop")));
  }

  message(event, ring, message) {
    // Messages on a link arrive in order, so the position names the message.
    const time = this.stage.player.time;
    const under = ring.lane.messages.filter((it) => it.from === message.from && it.to === message.to && it.sent <= time && it.until > time && !it.lost);
    const position = under.indexOf(message);
    if (position < 0) return this.link(event, ring, message.from, message.to);
    this.open(event, null, `${message.text}.`,
      el("div", { class: "buttons" }, this.button("Lose this message", `drop.${message.from}.${message.to}${position ? `.${position}` : ""}`, "do-lose")));
  }

  // Shows the actions beside the pointer, or beside the element if a key was pressed.
  open(event, element, title, ...content) {
    if (this.stage.room === "break") return;
    this.stage.player.pause();
    this.opened = event;
    this.from = event ? null : element;
    this.root.setAttribute("aria-label", title);
    this.root.replaceChildren(el("p", { class: "what" }, title), ...content.filter(Boolean));
    this.root.hidden = false;
    const box = element?.getBoundingClientRect();
    const [x, y] = box ? [box.right - 6, box.top] : [event.clientX + 12, event.clientY - 12];
    const { offsetWidth: width, offsetHeight: height } = this.root;
    const fits = x + width <= innerWidth - 8;
    const left = fits ? x : (box ? box.left + 6 : event.clientX - 12) - width;
    this.root.style.left = `${Math.max(8, Math.min(left, innerWidth - width - 8))}px`;
    this.root.style.top = `${Math.max(8, Math.min(y, innerHeight - height - 8))}px`;
    if (!event) this.root.querySelector("button").focus();
  }

  // Closes the menu. After the escape key, the focus returns to where it was.
  close(back = false) {
    if (this.root.hidden) return;
    this.root.hidden = true;
    if (back && this.from) this.from.focus();
  }
}

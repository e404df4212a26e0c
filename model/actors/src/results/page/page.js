
// Added to Stateright's own script. It opens addresses in its place, because that script keeps silent about
// errors, and keeps its states when the program is started again. It also links to the scenario's runs.
{
  /**
   * @typedef {{ path: string, action: string, actionIndex: number, prevStep: ShownStep | null,
   *   fetchNextSteps: () => Promise<ShownStep[] | undefined> }} ShownStep
   * @typedef {{ name: string, is_witness: boolean, is_listed: boolean }} Goal
   * @typedef {{ instance: string, path: string, shows: string | null, goals: Goal[] }} About
   */

  // The globals of Stateright's script.
  const stateright = /** @type {any} */ (window);

  /**
   * @param {string} tag
   * @param {object} properties
   * @param {(Node | string)[]} children
   */
  const make = (tag, properties, ...children) => {
    const element = Object.assign(document.createElement(tag), properties);
    element.append(...children);
    return element;
  };

  const message = make("div", { id: "message", role: "alert", hidden: true });
  document.body.prepend(message);

  /**
   * @param {string} text
   * @param {string} [offer] The text of a link to the page's own run, which loads the page again.
   */
  const say = (text, offer) => {
    message.replaceChildren(text, " ", offer ? make("a", { href: "/" }, offer) : "");
    message.className = offer ? "" : "waits";
    message.hidden = false;
  };

  // A failure, with the text of the link that helps.
  class Complaint extends Error {
    /**
     * @param {string} text
     * @param {string} offer
     */
    constructor(text, offer) {
      super(text);
      this.offer = offer;
    }
  }

  const stopped = () => new Complaint("The program does not answer. Start it again, and then", "reload this page.");

  /** @param {any} error */
  const complain = (error) => say(error.message, error.offer ?? "Reload this page.");

  /** @type {string | undefined} */
  let instance;

  /**
   * Asks the program that has served this page.
   * @param {string} path
   */
  const ask = async (path) => {
    const answer = await fetch(path).then((it) => it.json()).catch(() => null);
    if (answer === null) throw stopped();

    instance ??= answer.instance;
    if (answer.instance !== instance) {
      throw new Complaint("The program was started again, so this page is outdated.", "Reload this page.");
    }
    return answer;
  };

  /**
   * The path of the run to a property or witness, or null if the search finds none.
   * @param {About} about
   * @param {string} name
   * @returns {Promise<string | null>}
   */
  const pathTo = async (about, name) => {
    const number = about.goals.findIndex((goal) => goal.name === name);
    if (number < 0) throw new Complaint(`This model has no property or witness "${name}".`, "Open its own page.");
    return (await ask(`/.run/${number}`)).path;
  };

  /** @param {Goal[]} goals */
  const links = (goals) => goals.flatMap(({ name }, position) =>
    [position ? ", " : "", make("a", { href: `#/run/${encodeURIComponent(name)}` }, name)]);

  /**
   * Searches for each property in turn, and lists the broken ones.
   * @param {About} about
   * @param {HTMLElement} line
   */
  const listBroken = async (about, line) => {
    const properties = about.goals.filter((goal) => !goal.is_witness && goal.is_listed);
    const broken = properties.filter((goal) => goal.name === about.shows);
    const title = make("b", {}, "Broken in this scenario: ");

    for (const goal of properties.filter((it) => !broken.includes(it))) {
      line.replaceChildren(title, ...links(broken), ` (searching for ${goal.name}…)`);
      if (await pathTo(about, goal.name)) broken.push(goal);
    }
    if (properties.length) line.replaceChildren(title, ...links(broken), broken.length ? "" : "none was found.");
  };

  /** @param {About} about */
  const listRuns = (about) => {
    const witnesses = about.goals.filter((goal) => goal.is_witness);
    const own = links(witnesses.filter((goal) => goal.is_listed));
    const others = links(witnesses.filter((goal) => !goal.is_listed));

    const broken = make("p", { id: "broken" });
    const runs = make("div", { id: "runs" }, broken);
    if (own.length) runs.append(make("p", { id: "witnesses" }, make("b", {}, "Witnesses: "), ...own));
    if (others.length) {
      const title = make("summary", {}, "Other witnesses, which this scenario need not reach");
      runs.append(make("details", {}, title, ...others));
    }
    document.querySelector(".main-flex-right")?.prepend(runs);
    listBroken(about, broken).catch(complain);
  };

  /**
   * The last step of this path that exists, and whether that is its end.
   * @param {string} path
   */
  const follow = async (path) => {
    /** @type {ShownStep} */
    let step = stateright.Step.PRE_INIT;
    for (const number of [...path.split("/"), null]) {
      const offered = await step.fetchNextSteps();
      if (!offered) throw stopped();
      if (number === null) break;

      const next = offered.find((it) => String(it.actionIndex) === number);
      if (!next) return { step, exists: false };
      if (!step.prevStep) next.action = "Start";
      step = next;
    }
    return { step, exists: true };
  };

  /**
   * @param {ShownStep} last
   * @param {number} offset How many steps before the last one to select.
   */
  const show = (last, offset) => {
    let selected = last;
    for (let left = offset; left > 0 && selected.prevStep?.prevStep; left -= 1) selected = selected.prevStep;
    stateright.app.farthestStep(last);
    stateright.app.selectedStep(selected);

    // On a phone, the explanation stands above the steps.
    const story = document.querySelector("#story");
    if (story && story.getBoundingClientRect().top < 0) scrollTo(0, 0);
  };

  let latest = 0;
  // Whether a link of this page has set the address. Any other address may have lost its end.
  let isOwnLink = false;
  document.addEventListener("click", (event) => {
    isOwnLink = event.target instanceof Element && event.target.closest("a[href^='#']") !== null;
  });

  /**
   * The path that the address names.
   * @param {About} about
   * @param {() => boolean} isCurrent
   */
  const pathOfAddress = async (about, isCurrent) => {
    const [, view, rest] = /^#\/(steps|run)\/([^?]*)/.exec(location.hash) ?? [];
    if (view === "steps") return rest;
    if (location.hash === "") return about.path;
    if (view !== "run") throw new Complaint("This address is wrong or incomplete.", "Open the page's own run.");

    const name = decodeURIComponent(rest);
    say(`Searching for a run to ${name}…`);
    const path = await pathTo(about, name);
    if (path === null) throw new Complaint(`The search has found no run to ${name} in this scenario.`, "Go back.");
    if (isCurrent()) history.replaceState(null, "", `#/steps/${path}`);
    return path;
  };

  /** @param {() => boolean} isCurrent */
  const openAddress = async (isCurrent) => {
    const mayBeCut = !isOwnLink && !location.hash.includes("?offset=");
    isOwnLink = false;

    /** @type {About} */
    const about = await ask("/.page");
    document.body.classList.toggle("has-run", about.shows !== null);
    if (!document.querySelector("#runs")) listRuns(about);

    const start = (await follow("0")).step;
    if (!stateright.app.selectedStep().prevStep) show(start, 0);

    const path = await pathOfAddress(about, isCurrent);
    const { step, exists } = await follow(path);
    if (!isCurrent()) return;

    message.hidden = true;
    show(step.prevStep ? step : start, exists ? Number(/\?offset=(\d+)/.exec(location.hash)?.[1] ?? 0) : 0);
    if (mayBeCut && path !== about.path && about.path.startsWith(path)) {
      say("This address is only the beginning of the run's link.", "Open the whole run.");
    } else if (!exists) {
      const shown = "You see the last step that exists.";
      say(`This address is wrong, or belongs to another scenario. ${shown}`, "Open the page's own run.");
    }
  };

  const open = async () => {
    const mine = ++latest;
    const isCurrent = () => mine === latest;
    document.body.dataset.ready = "false";

    await openAddress(isCurrent).catch((error) => isCurrent() && complain(error));
    if (isCurrent()) document.body.dataset.ready = "true";
  };
  window.onhashchange = open;
  open();
}

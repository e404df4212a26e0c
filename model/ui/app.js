// The page of the Explorer. It follows a path of Stateright's action indices from the link, and
// shows what the model says about each state. It contains no Raft logic.
'use strict';

const at = (id) => document.getElementById(id);
const answers = new Map();
let view = {served: null, path: [], at: 0, next: [], refused: [], svg: ''};
let latest = 0;
let instance = null;
/** The module link.js, from the first load on. */
let links = null;

/** Creates an element with text or children. Text is never interpreted as markup. */
function make(tag, className, ...children) {
  const element = document.createElement(tag);
  if (className) element.className = className;
  element.append(...children.filter((child) => child !== null && child !== undefined));
  return element;
}

/** The steps after these action indices, parsed from Stateright's response. The last action has no
 * state: it carries extra information about the current state. */
function following(indices) {
  const address = '/quorate/.states' + indices.map((index) => '/' + index).join('');
  if (!answers.has(address)) answers.set(address, ask(address));
  return answers.get(address);
}

/** Forgets the states of an earlier start of the program, which may have had another model. */
async function forgetOtherInstance() {
  const present = await links.instance();
  if (present === null) throw new Error('no answer');
  if (present !== instance) answers.clear();
  instance = present;
}

/** Requests all states of a known path at once, because one request after the other would be
 * slower. */
function askAhead(served, indices) {
  const known = served.trace ? served.trace.split('?')[0] + '/' : '';
  if (!known.startsWith('#/steps/' + indices.join('/') + '/')) return;
  // A later caller that needs this response sees its error.
  indices.forEach((_, i) => following(indices.slice(0, i + 1)).catch(() => null));
}

async function ask(address) {
  try {
    const answer = await fetch(address);
    if (!answer.ok) throw new Error(address + ' has the status ' + answer.status);
    const all = await answer.json();
    const steps = all.filter((step) => step.state).map((step) => ({
      index: step.actionIndex,
      state: JSON.parse(step.state),
      step: step.outcome ? JSON.parse(step.outcome) : null,
    }));
    const beside = all.find((step) => !step.state);
    return {steps, ...(beside ? JSON.parse(beside.action) : {refused: [], svg: ''})};
  } catch (error) {
    answers.delete(address);
    throw error;
  }
}

const indicesOf = (path) => path.map((item) => item.index);

function linkTo(path, selected) {
  const more = selected < path.length - 1 ? {at: selected} : {};
  return links.written(view.served, indicesOf(path), path.at(-1).state.fingerprint, more);
}

/** The first state for a link. Another Explorer may have served the link's model at another position. */
function startOf(link, starts) {
  const named = starts[link.path?.[0]];
  if (isBareStart(link)) return named ?? starts[0];
  return [named, ...starts].find((start) => start && links.fits(link, start.state.served)) ?? starts[0];
}

const isBareStart = ({path, asked}) => path !== null && path.length <= 1 && asked.size === 0;

const isOfStockPage = ({asked}) => asked.get('page') === 'stateright';

/** Whether Stateright's page can follow this link. That page has only the first model, and none for a replay. */
const opensOnStockPage = async (link, home) =>
  isOfStockPage(link) && links.fits(link, home) && (await fetch('/stateright/.states')).ok;

/** The steps of a link as far as they exist, the selected one, and what is wrong with the link. */
async function resolve(link, starts) {
  const start = startOf(link, starts);
  if (isBareStart(link)) return {path: [start], selected: 0, complaint: null};
  const refusal = links.objection(link, start.state.served);
  if (refusal) return {path: [starts[0]], selected: 0, complaint: refusal};
  if (isOfStockPage(link)) {
    const complaint = links.withAdvice("This link is for Stateright's page, which does not have its model here.", link);
    return {path: [start], selected: 0, complaint};
  }

  const path = [start];
  askAhead(start.state.served, link.path);
  for (const index of link.path.slice(1)) {
    const found = (await following(indicesOf(path))).steps.find((item) => item.index === index);
    if (!found) break;
    path.push(found);
  }

  const last = path.length - 1;
  const selected = Number(link.asked.get('at') ?? last);
  const complaint = links.outdated(link, last, path[last].state.fingerprint);
  if (path[selected]) return {path, selected, complaint};
  return {path, selected: last, complaint: complaint ?? ['This link selects a step that it does not have. You see its last step.']};
}

/** Shows what the address names. */
async function load() {
  const mine = ++latest;
  document.body.dataset.loading = 'true';
  try {
    links ??= await import('./link.js');
    await forgetOtherInstance();
    const {steps: starts} = await following([]);
    const {trace, sources} = starts[0].state.served;
    const link = links.parse(location.hash || trace || '#/steps/0');
    if (await opensOnStockPage(link, starts[0].state.served)) return location.replace('/stateright/' + location.hash);

    const {path, selected, complaint} = await resolve(link, starts);
    const [here, end] = await Promise.all([path.slice(0, selected + 1), path].map((way) => following(indicesOf(way))));
    if (mine !== latest) return;
    const [home, ...tours] = starts.map(({state}) => state.served);
    view = {served: {...path[0].state.served, sources}, home, tours, path, at: selected, next: here.steps, refused: here.refused, svg: end.svg};
    if (!location.hash || isBareStart(link)) history.replaceState(null, '', linkTo(path, selected));

    const list = ['next', 'path'].find((id) => at(id).contains(document.activeElement));
    show(complaint);
    // The lists are built again, so restore the focus to the list that had it.
    if (list) (at(list).querySelector('[aria-current], #next a') || at(list)).focus({preventScroll: true});
  } catch (error) {
    if (mine === latest) await fail(error, mine);
  } finally {
    if (mine === latest) {
      pending = null;
      document.body.dataset.loading = 'false';
    }
  }
}

/** Says why a load has failed. If the program has stopped, loads again when it answers. */
async function fail(error, turn) {
  // A request that fails gives a TypeError, and so does a mistake in this script.
  if (!links || await links.instance() !== null) {
    return complain(['This step cannot be shown (' + error.message + '). See the output of quorate-model.']);
  }
  complain([links.STOPPED]);
  links.answersAgain().then(() => turn === latest && load());
}

function complain(parts) {
  at('message').hidden = !parts;
  at('message').replaceChildren(...parts ?? []);
}

/** The selected step before it is shown. Fast key presses continue from here. */
let pending = null;
const current = () => pending === null ? view.at : pending;

function select(step) {
  const last = view.path.length - 1;
  const chosen = Math.max(0, Math.min(last, step));
  if (view.served && chosen !== current()) {
    pending = chosen;
    history.replaceState(null, '', linkTo(view.path, chosen));
    load();
  }
}

function show(complaint) {
  performance.mark('show');
  complain(complaint);
  const {state, step} = view.path[view.at];
  const why = explained(state);
  showHeader();
  showStepper();
  showPath();
  showNext();
  showRefused(view.refused);
  showWhy(state);
  showCluster(state, why);
  showStep(step);
  showGrid(state, step, why ? why.marks : []);
  showServers(state, step);
  showClaims(state, step);
  showMessages(state, step);
  showDiagram(why);
  at('scenario').hidden = !isCounterexample();
  document.body.dataset.step = view.at;
  document.body.dataset.ready = 'true';
  performance.measure('show', 'show');
}

function showHeader() {
  const {served} = view;
  const kind = {slice: 'Slice', actors: 'Slice with actors', trace: 'Trace'}[served.kind];
  at('title').textContent = kind + ' ' + served.slice + (served.mutant ? ' · mutant ' + served.mutant.name : '');
  document.title = served.slice + ' · step ' + view.at + ' of ' + (view.path.length - 1) + ' · Quorate Explorer';
  const about = served.about.charAt(0).toUpperCase() + served.about.slice(1);
  at('about').textContent = about + '. Bounds: ' + served.bounds + '.';
  // Stateright's page has only the model for which the Explorer was started.
  const here = linkTo(view.path.slice(0, view.at + 1), view.at);
  at('stock').hidden = served.kind === 'trace' || !links.fits(links.parse(here), view.home);
  at('stateright').href = here.replace('#/steps', '/stateright/from');
  at('tour').hidden = !served.tour;
  const back = make('a', '', 'Back to the start of the slice');
  back.href = '#/steps/0';
  at('tour').replaceChildren(served.mutant ? '' : make('strong', '', 'Witness: ' + served.tour + '. '), back);
  at('mutant').hidden = !served.mutant;
  if (!served.mutant) return;
  const {about: what, bugs, claim, says} = served.mutant;
  // A citation that begins with a code, such as A1, is a row of docs/audit/known-bugs.md.
  const cite = (it) => it.replace(/^([A-Z]\d+) /, 'real bug $1, seen in ');
  const source = bugs.split(', ').map(cite).join('; ');
  const parts = [make('strong', '', 'Broken on purpose: '), what + ' (' + source + ') ',
    make('strong', '', 'Expected to break: '), make('span', 'badge false', claim), ' ' + says];
  if (served.trace) {
    const link = make('a', '', 'Open the counterexample');
    link.href = served.trace;
    parts.push(' ', link);
  }
  at('mutant').replaceChildren(...parts);
}

function showStepper() {
  const last = view.path.length - 1;
  at('position').textContent = 'Step ' + view.at + ' of ' + last;
  at('first').disabled = at('back').disabled = view.at === 0;
  at('last').disabled = at('forth').disabled = view.at === last;
  const {step} = view.path[view.at];
  at('logs-title').textContent = 'The logs ' + (view.at ? 'after step ' + view.at : 'at the start');
  at('now').textContent = step ? step.sentence : 'The state before the first step';
}

/** A sentence: its first clause, and the others below it. */
function sentence(step) {
  const [first, ...others] = step.sentence.split('; ');
  return make('span', '', first, ...others.map((clause) => make('span', 'clause', clause)), ...broken(step.broke));
}

const broken = (claims) => claims.map((claim) => make('span', 'badge false', '✗ breaks ' + claim));

/** The start, where a claim may already be false, for example that a commit is possible. */
function start(state) {
  const wrong = state.claims.filter((claim) => !claim.holds).map(({claim}) => claim);
  return make('span', '', 'Start ', ...wrong.map((claim) => make('span', 'badge false', '✗ ' + claim + ' is false')));
}

function showPath() {
  const items = view.path.map((item, i) => {
    const text = item.step ? sentence(item.step) : start(item.state);
    const link = make('a', i > view.at ? 'later' : '', make('span', 'step-number', String(i)), text);
    link.href = linkTo(view.path, i);
    if (i === view.at) link.setAttribute('aria-current', 'step');
    link.addEventListener('click', (event) => {
      event.preventDefault();
      select(i);
    });
    const row = make('li', '', link);
    row.dataset.step = i;
    return row;
  });
  const [list, row] = [at('path'), items[view.at]];
  list.replaceChildren(...items);
  // Only the list scrolls, so that the page stays where it is.
  list.scrollTop = Math.min(row.offsetTop, Math.max(list.scrollTop, row.offsetTop + row.offsetHeight - list.clientHeight));
}

function showNext() {
  const before = view.path.slice(0, view.at + 1);
  // Two actions can look the same, for example a request without entries and a heartbeat.
  const seen = new Set();
  const distinct = view.next.filter((item) => {
    const looks = item.step.sentence + item.state.fingerprint;
    return !seen.has(looks) && seen.add(looks);
  });
  const items = distinct.map((item) => {
    const path = before.concat([item]);
    const link = make('a', '', sentence(item.step));
    link.href = linkTo(path, path.length - 1);
    return make('li', '', link);
  });
  const nothing = make('li', 'empty', 'No further step is possible.');
  at('next').replaceChildren(...(items.length ? items : [nothing]));
}

let drawn = null;

function showDiagram(why) {
  at('space-time').hidden = view.path.length < 2;
  const place = at('diagram');
  if (drawn !== view.svg) {
    const {scrollLeft} = place;
    place.replaceChildren(new DOMParser().parseFromString(view.svg, 'image/svg+xml').documentElement);
    place.scrollLeft = scrollLeft;
    drawn = view.svg;
    for (const row of place.querySelectorAll('.row')) row.addEventListener('click', () => select(Number(row.dataset.step)));
  }
  for (const part of place.querySelectorAll('[data-step]')) {
    const step = Number(part.dataset.step);
    part.classList.toggle('future', step > view.at);
    part.classList.toggle('wrong', Boolean(why && why.step === step && !part.classList.contains('row')));
    part.classList.toggle('current', step === view.at && part.classList.contains('row'));
  }
}

const isCounterexample = () => Boolean(view.served.scenario && view.served.trace &&
  view.served.trace.split('?')[0] === linkTo(view.path, view.path.length - 1).split('?')[0]);

/** Saves a text as a file on the person's computer. */
function download(name, type, text) {
  const link = make('a', '');
  link.href = URL.createObjectURL(new Blob([text], {type}));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 1000);
}

/** A name that a shell takes as a file, although the name of a cluster begins with a flag. */
function fileName() {
  const {slice, mutant} = view.served;
  const words = (slice + ' ' + (mutant ? mutant.name : '')).split(/\W+/).filter(Boolean);
  return words.join('-') || 'run';
}

/** The steps with everything that is shown about them, in the format of `explore --export`. */
function exported() {
  const {sources, ...served} = view.served;
  const path = view.path.map(({step, state: {served: _, ...state}}) => ({step, state}));
  return {served, link: linkTo(view.path, view.path.length - 1), path};
}

const save = () => download(fileName() + '.json', 'application/json', JSON.stringify(exported(), null, 2) + '\n');

/** The first step that violates a claim, or else the current step. */
function violation() {
  const step = view.path.findIndex((item) => item.step && item.step.broke.length);
  return step < 0 ? view.at : step;
}

function toggleHelp() {
  if (at('help').open) at('help').close();
  else at('help').showModal();
}

function toggleSentences() {
  const shown = at('claims').classList.toggle('sentences');
  at('sentences').setAttribute('aria-pressed', shown);
  at('sentences').textContent = (shown ? 'Hide' : 'Show') + ' what the claims say';
}

function openCounterexample() {
  if (view.served.trace) location.hash = view.served.trace;
}

const KEYS = {
  j: () => select(current() + 1), ArrowRight: () => select(current() + 1),
  k: () => select(current() - 1), ArrowLeft: () => select(current() - 1),
  Home: () => select(0), End: () => select(view.path.length - 1),
  v: () => select(violation()),
  c: openCounterexample,
  n: () => (at('next').querySelector('a') || at('next')).focus(),
  s: toggleSentences,
  e: save,
  '?': toggleHelp,
};

document.addEventListener('keydown', (event) => {
  const {key, target} = event;
  const scrolls = target.closest && target.closest('.scroll, pre') === target && /^(Arrow|Home|End)/.test(key);
  if (event.ctrlKey || event.metaKey || event.altKey || scrolls || !Object.hasOwn(KEYS, key)) return;
  if (!view.served || (at('help').open && key !== '?')) return;
  event.preventDefault();
  KEYS[key]();
});
at('first').addEventListener('click', () => select(0));
at('back').addEventListener('click', () => select(current() - 1));
at('forth').addEventListener('click', () => select(current() + 1));
at('last').addEventListener('click', () => select(view.path.length - 1));
at('keys').addEventListener('click', toggleHelp);
at('close').addEventListener('click', toggleHelp);
at('export').addEventListener('click', save);
at('scenario').addEventListener('click', () => download(fileName() + '.scenario', 'text/plain', view.served.scenario));
at('sentences').addEventListener('click', toggleSentences);
window.addEventListener('hashchange', load);
load();

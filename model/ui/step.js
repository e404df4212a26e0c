// Shows a step: the functions that performed it, its changes, its refusals, and the violated
// claims.

/** A function of the specification that can be expanded: its place, its description and its text.
 * */
function source(key) {
  const {sources} = view.served;
  const found = sources && sources[key];
  if (!found) return make('code', '', key);
  const summary = make('summary', '', make('code', '', found.file + ':' + found.line + ' ' + found.function),
    found.thesis ? ' thesis ' + found.thesis : '', make('span', 'says', found.says.replaceAll('`', '')));
  const details = make('details', 'source', summary);
  // Create the text only when it is needed, because most are never opened.
  details.addEventListener('toggle', () => {
    if (details.open && !details.querySelector('pre')) {
      const text = make('pre', '', found.text);
      text.tabIndex = 0;
      details.append(text);
    }
  });
  return details;
}

function showStep(step) {
  at('step-title').textContent = view.at ? 'Step ' + view.at + ': what changed, and by which rule' : 'The start';
  if (!step) {
    at('step').replaceChildren(make('p', 'empty', 'The state before the first step.'));
    return;
  }
  const parts = [make('p', 'sentence', sentence(step))];
  if (step.changed.length) parts.push(changes(step.changed));
  else parts.push(make('p', 'empty', 'No server changed.'));
  if (step.refused.length) {
    parts.push(make('h3', '', 'Refused in this step'), make('ul', '', ...step.refused.map(refusal)));
  }
  if (step.sources.length) {
    parts.push(make('h3', '', 'By these functions of the specification'), ...step.sources.map(source));
  }
  at('step').replaceChildren(...parts);
}

function changes(changed) {
  const rows = changed.map((one) => {
    const server = make('th', '', one.server);
    server.scope = 'row';
    const before = make('td', 'before', one.before || '(none)');
    const after = make('td', 'after', make('span', 'arrow-mark', '→ '), one.after || '(removed)');
    return make('tr', '', server, make('td', 'field', one.field), before, after);
  });
  const heads = ['server', 'field', 'before', 'after'].map((text) => {
    const cell = make('th', '', text);
    cell.scope = 'col';
    return cell;
  });
  const table = make('table', '', make('thead', '', make('tr', '', ...heads)), make('tbody', '', ...rows));
  table.id = 'changes';
  const box = make('div', 'scroll', table);
  box.tabIndex = 0;
  box.setAttribute('role', 'region');
  box.setAttribute('aria-label', 'What changed in this step');
  return box;
}

function refusal(one) {
  const item = make('li', '', make('strong', '', one.servers.join(', ')), ' ' + one.what + ': ',
    make('span', 'badge', 'refused ' + one.refusal), ' ' + one.why + (one.acts ? '. The server still replies, or learns of a new term.' : '.'),
    source(one.source));
  item.dataset.refusal = one.refusal;
  return item;
}

function showRefused(refused) {
  const arrive = (one) => one.what.startsWith('from ');
  const messages = refused.filter(arrive).map(refusal);
  const asks = refused.filter((one) => !arrive(one)).map(refusal);
  const items = messages.slice();
  if (asks.length) {
    const title = asks.length + ' timeouts and requests of clients and operators';
    items.push(make('li', '', make('details', '', make('summary', '', title), make('ul', '', ...asks))));
  }
  at('refused').replaceChildren(...(items.length ? items : [make('li', 'empty', 'Nothing.')]));
}

/** The false claims, sorted by when they became false. */
function explanations(state) {
  const target = view.served.claim || (view.served.mutant && view.served.mutant.claim);
  const rank = (one) => one.step - (one.claim === target ? .5 : 0);
  return state.explained.slice().sort((a, b) => rank(a) - rank(b));
}

/** The claim to explain: one that this step has violated, or else the first violated one. */
function explained(state) {
  const all = explanations(state);
  return all.find((one) => one.step === view.at) || all[0];
}

function showWhy(state) {
  const shown = explained(state);
  at('why').hidden = !shown;
  if (!shown) return;
  const [first] = explanations(state);
  at('headline').textContent = shown.title;
  at('picture').replaceChildren(...(shown.timeline ? timeline(shown.timeline) : picture(state, shown)));
  at('why-title').textContent = shown.step && shown.step === view.at ? '✗ This step breaks ' + shown.claim :
    '✗ ' + shown.claim + ' is false ' + (shown.step ? 'since step ' + shown.step : 'from the start');
  at('why-sentences').replaceChildren(...shown.sentences.map((text) => make('li', '', text)));
  at('why-decided').textContent = 'Checked by ' + shown.decided_by + '.' +
    (first.claim === shown.claim ? '' : ' The first broken claim was ' + first.claim + (first.step ? ', in step ' + first.step : ', at the start') + '.');
}

/** The servers of a state in which every claim holds. The very first state also links to the tours. */
function showCluster(state, why) {
  at('cluster').hidden = Boolean(why);
  if (why) return;
  at('cluster-picture').replaceChildren(...picture(state, {marks: []}));
  at('cluster-facts').replaceChildren(...state.nodes.map((node) => {
    const facts = ['members ' + node.members, node.lease && 'its lease ' + node.lease,
      node.promise && 'its promise not to vote ' + (node.promise === 'in force' ? 'is ' : 'lasts ') + node.promise];
    return make('li', '', make('strong', '', node.name), ': ' + facts.filter(Boolean).join('; '));
  }));
  at('tours').hidden = view.tours.length === 0 || view.at > 0 || Boolean(view.served.tour);
  const item = ({tour, trace}) => {
    const link = make('a', '', tour);
    link.href = trace;
    return make('li', '', link);
  };
  at('witnesses').replaceChildren(...view.tours.filter(({mutant}) => !mutant).map(item));
  at('counterexamples').replaceChildren(...view.tours.filter(({mutant}) => mutant).map(item));
}

function showClaims(state, step) {
  const target = view.served.mutant && view.served.mutant.claim;
  const broke = new Set(step ? step.broke : []);
  const why = new Map(state.explained.map((one) => [one.claim, one]));
  const [[first], shown] = [explanations(state), explained(state)];
  const count = state.claims.filter((claim) => !claim.holds).length;
  const holding = state.claims.length - count;
  at('claims-title').textContent = 'Claims in this state: ' + (count ? count + ' FALSE, ' : '') + holding + ' hold';
  const order = ({claim, holds}) => holds ? 1e6 : (why.has(claim) ? why.get(claim).step * 2 : 0) + (first && first.claim === claim ? -1 : 0);
  const sorted = state.claims.slice().sort((a, b) => order(a) - order(b));
  at('claims').replaceChildren(...sorted.map(({claim, says, holds}) => {
    const truth = make('span', 'truth ' + (holds ? 'true' : 'false'), holds ? '✓ holds' : '✗ FALSE');
    const notes = [];
    if (first && first.claim === claim) notes.push(make('span', 'badge false', 'broken first'));
    if (!holds && broke.has(claim)) notes.push(make('span', 'badge false', 'broken by this step'));
    if (claim === target) notes.push(make('span', 'badge', 'the mutant must break this'));
    const item = make('li', holds ? '' : 'broken', truth, make('strong', '', broken_at_capitals(claim)), ' ', ...notes, make('span', 'says', says));
    if (why.has(claim) && claim !== shown.claim) {
      item.append(make('details', '', make('summary', '', 'Why it is false, ' + (why.get(claim).step ? 'since step ' + why.get(claim).step : 'from the start')),
        make('ol', '', ...why.get(claim).sentences.map((text) => make('li', '', text)))));
    }
    item.title = says;
    item.dataset.claim = claim;
    item.dataset.holds = holds;
    return item;
  }));
}

/** Allows line breaks in a name only before capital letters. */
function broken_at_capitals(name) {
  const words = name.split(/(?=[A-Z])/);
  return make('span', 'name', ...words.flatMap((word, i) => i ? [make('wbr', ''), word] : [word]));
}

function showMessages(state, step) {
  const sent = new Set(step ? step.sent : []);
  const items = state.messages.map((message, i) => make('li', '',
    make('span', 'route', message.from + ' → ' + message.to), message.says,
    sent.has(i) ? make('span', 'badge new', 'new') : null));
  at('messages').replaceChildren(...(items.length ? items : [make('li', 'empty', 'None.')]));
  for (const badge of at('messages').querySelectorAll('.new')) badge.before(' ');
}

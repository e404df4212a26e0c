// Draws a violation as a picture: the servers, and the sets of servers that were counted. Where two
// majorities overlap, the servers in both are marked. A lease is drawn over time instead.

const [NODE, WIDTH, HEIGHT] = [30, 460, 330];

function shape(tag, attributes, ...children) {
  const element = document.createElementNS('http://www.w3.org/2000/svg', tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children);
  return element;
}

/** The servers by what they were counted for, in the order of the explanation. */
function groups(marks) {
  const found = new Map();
  for (const {server, says} of marks) found.set(says, (found.get(says) || []).concat(server));
  return [...found].map(([says, servers]) => ({says, servers}));
}

function picture(state, why) {
  const {nodes} = state;
  const place = (i) => {
    const angle = (i / nodes.length) * 2 * Math.PI - Math.PI / 2;
    const radius = nodes.length === 1 ? 0 : 98;
    return [WIDTH / 2 + radius * 1.2 * Math.cos(angle), HEIGHT / 2 - (nodes.length === 3 ? -14 : 2) + radius * Math.sin(angle)];
  };
  const all = groups(why.marks);
  const sets = all.filter(({servers}) => servers.length > 0).slice(0, 2);
  const both = sets.length === 2 ? sets[0].servers.filter((server) => sets[1].servers.includes(server)) : [];
  // Two sets without a common server sit on opposite sides, so that their areas do not cross.
  const apart = sets.length === 2 && both.length === 0 ? sets.flatMap(({servers}) => servers) : [];
  const seats = [...new Set([...apart, ...nodes.map((node) => node.name)])];
  const at = new Map(seats.map((name, i) => [name, place(i)]));
  const areas = sets.map(({says, servers}, i) => {
    const points = servers.map((server) => at.get(server));
    const middle = [0, 1].map((axis) => points.reduce((sum, point) => sum + point[axis], 0) / points.length);
    const angle = ([x, y]) => Math.atan2(y - middle[1], x - middle[0]);
    const d = 'M' + points.sort((a, b) => angle(a) - angle(b)).map((point) => point.join(' ')).join('L') + 'Z';
    const title = shape('title', {});
    title.textContent = servers.join(' ') + ': ' + says;
    return shape('path', {class: 'area a' + i, d, 'stroke-width': i ? 78 : 92}, title);
  });
  const drawn = nodes.map((node) => {
    const [x, y] = at.get(node.name);
    const text = (className, dy, words) => {
      const label = shape('text', {class: className, x, y: y + dy});
      label.textContent = words;
      return label;
    };
    const shared = both.includes(node.name);
    return shape('g', {class: 'one' + (node.role === 'Leader' ? ' leads' : '') + (shared ? ' both' : '')},
      shape('circle', {cx: x, cy: y, r: NODE}), text('name', -1, node.name), text('term', 14, 'term ' + node.term),
      text('what', NODE + 20, shared ? 'in both' : node.role.toLowerCase()));
  });
  const words = sets.map(({says, servers}) => servers.join(', ') + ' ' + says).join('; ');
  return [
    shape('svg', {viewBox: '0 0 ' + WIDTH + ' ' + HEIGHT, role: 'img', 'aria-label': words || 'The servers'}, ...areas, ...drawn),
    make('ul', 'sets', ...sets.map(({says, servers}, i) => make('li', 'a' + i, make('strong', '', servers.join(' ')), ' ' + says))),
  ];
}


/** A lease, the promises and the later leader as bars, with a column for the state after each step. */
function timeline({bars, overlap, ticks, inequality}) {
  const [left, top, row] = [112, 44, 42];
  const column = (WIDTH - left) / overlap.length;
  const [x, bottom] = [(step) => left + step * column, top + bars.length * row];
  const text = (className, across, down, words) => shape('text', {class: className, x: across, y: down}, String(words));
  const spans = (className, covers, y, height) => covers.flatMap((covered, step) => {
    if (!covered || covers[step - 1]) return [];
    const width = (covers.concat(false).indexOf(false, step) - step) * column;
    return [shape('rect', {class: className, x: x(step), y, width, height})];
  });
  const every = Math.ceil(16 / column);
  const axis = ticks.flatMap((tick, step) => [
    shape('line', {x1: x(step), x2: x(step), y1: top - 4, y2: bottom}),
    ...(step % every ? [] : [text('term', x(step + .5), 14, step), text('term', x(step + .5), 32, tick)]),
  ]);
  const rows = bars.flatMap(({kind, label, covers, notes}, i) => {
    const y = top + i * row;
    return [text('side', left - 8, y + 24, label), ...spans('bar ' + kind, covers, y + 14, 12),
      ...notes.flatMap(([step, word], nth) => [shape('circle', {cx: x(step), cy: y + 20, r: 3}),
        text('term what', x(step), y + (nth % 2 ? 38 : 10), word)])];
  });
  const says = 'Overlap: the old lease is valid beside a new leader';
  return [
    shape('svg', {class: 'timeline', viewBox: '0 0 ' + WIDTH + ' ' + (bottom + 24), role: 'img',
      'aria-label': says + ', from step ' + overlap.indexOf(true)},
    ...spans('overlap', overlap, top - 4, bottom - top + 4), text('side term', left - 8, 14, 'after step'),
    text('side term', left - 8, 32, 'ticks so far'), ...axis, ...rows, text('side wrong', WIDTH, bottom + 17, says + ' ↑')),
    ...(inequality ? [make('p', 'inequality', inequality)] : []),
  ];
}

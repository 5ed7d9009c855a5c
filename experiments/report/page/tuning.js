// Tuning: each arm's chosen trial beside its own setting, and then all its trials.
function tuningSection() {
  if (data.trials.length < 2) return;
  const [header, ...rows] = data.trials;
  const at = (name) => header.indexOf(name);
  const get = (row, name) => row[at(name)];
  const metric = header[at('n') + 1];
  const tuned = header.slice(at('source') + 1, at('status'));
  const end = (path) => path.slice(path.lastIndexOf('.') + 1);
  const short = (path) =>
    end(path) === 'name' || tuned.filter((other) => end(other) === end(path)).length > 1 ?
    path : end(path);
  const groups = new Map();
  for (const row of rows) {
    const label = header.slice(0, at('trial')).map((column, c) =>
      column === 'arm' || row[c] === '' ? row[c] : column + '=' + row[c])
        .filter((part) => part !== '').join(', ') || 'base';
    if (!groups.has(label)) groups.set(label, []);
    groups.get(label).push(row);
  }
  const textCell = (text) => ({text: text || '–',
    key: text !== '' && Number.isFinite(Number(text)) ? Number(text) : text});
  const scoreCell = (row) => {
    if (!row) return textCell('');
    if (get(row, metric) === '' || get(row, 'status') === 'diverged') {
      return {text: get(row, 'status') === 'done' ? '–' : get(row, 'status')};
    }
    return numberCell(Number(get(row, metric)), number(Number(get(row, metric)), 5));
  };
  const settingCell = (row) => ({node: h('span', {}, ...(row ? tuned : [])
      .filter((path) => get(row, path) !== '')
      .map((path) => h('div', {class: 'mono', title: path}, short(path) + '=' + get(row, path))))});
  const parent = section('tuning');
  parent.hidden = false;
  parent.append(sortableTable('Chosen and own settings', [{text: 'tuned'},
    {text: 'trials', number: true}, {text: 'diverged', number: true}, {text: 'chosen'},
    {text: metric, number: true}, {text: 'own setting'}, {text: 'its ' + metric, number: true},
    {text: 'still at an edge'}], [...groups].map(([label, trials]) => {
    const chosen = trials.find((row) => get(row, 'chosen') === 'yes');
    const own = trials.find((row) => get(row, 'source') === 'own');
    return [textCell(label), numberCell(trials.length),
      numberCell(trials.filter((row) => get(row, 'status') === 'diverged').length),
      settingCell(chosen), scoreCell(chosen), settingCell(own), scoreCell(own),
      textCell(chosen ? get(chosen, 'edge') : '')];
  })), h('p', {class: 'note'}, 'These values come from the seeds of tuning, and the chosen ones ' +
      'are optimistic. All other sections show fresh seeds.'));
  for (const svg of data.tuning_figures) {
    parent.append(h('img', {class: 'figure', alt: metric + ' over a tuned field',
      src: 'data:image/svg+xml,' + encodeURIComponent(svg)}));
  }
  for (const [label, trials] of groups) {
    const paths = tuned.filter((path) => trials.some((row) => get(row, path) !== ''));
    const ranked = [...trials].sort((a, b) => get(a, 'rank') - get(b, 'rank'));
    parent.append(h('details', {}, h('summary', {}, label + ': ' + plural(trials.length, 'trial')),
        sortableTable('Trials of ' + label, [{text: 'rank', number: true},
          {text: 'trial', number: true}, {text: 'source'},
          ...paths.map((path) => ({text: short(path)})),
          {text: 'status'}, {text: 'seeds', number: true}, {text: metric, number: true}],
        ranked.map((row) => [
          ...['rank', 'trial', 'source', ...paths, 'status', 'n'].map((c) => textCell(get(row, c))),
          scoreCell(row)]))));
  }
}

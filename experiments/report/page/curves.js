// The sections with curves and their bands, over steps, seconds or bytes.

// Which combinations are drawn, and against what: the same in all charts. At first the best of
// the first task; one that diverged would leave nothing of the others to see.
const view = {
  shown: new Set(data.combinations.map((c, i) => i).filter((i) =>
    i < 8 && data.combinations[i].task === 0 &&
    (!data.combinations[i].unfinished || data.combinations[0].unfinished))),
  axis: data.any_own_pace ? 'seconds' : 'step',
  charts: [],
  refresh() {
    view.charts.forEach((chart) => chart.refresh());
  },
};

function secondsLabel() {
  if (!data.any_simulated) return 'seconds';
  return data.any_measured ? 'seconds (simulated where the run is)' : 'simulated seconds';
}
function axisLabel() {
  return {step: 'steps', seconds: secondsLabel(), megabytes: 'MB sent per worker'}[view.axis];
}

// The curve of a metric: {x, mean, half, limits}, or null.
function curveOf(combination, metric) {
  for (const group of combination.curves) {
    const curve = group.curves[metric];
    if (curve) return {x: group[view.axis], mean: curve.mean, half: curve.half, limits: curve.limits};
  }
  return null;
}

function metricsOf(wanted) {
  const names = new Set();
  for (const combination of data.combinations) {
    for (const group of combination.curves) {
      if (group.step.length < 2) continue;
      Object.keys(group.curves).filter(wanted).forEach((name) => names.add(name));
    }
  }
  const order = ['train/loss', 'validation/loss', 'validation/accuracy', 'validation/perplexity',
    'validation/bleu', 'validation/mrr'];
  const rank = (name) => order.indexOf(name) < 0 ? order.length : order.indexOf(name);
  return [...names].sort((a, b) => rank(a) - rank(b) || a.localeCompare(b));
}

function goodForLogarithm(metric) {
  const isDistance = metric === 'consensus/distance' || metric === 'train/gradient_norm';
  let low = Infinity, high = 0;
  for (const i of view.shown) {
    const curve = curveOf(data.combinations[i], metric);
    for (const value of curve ? curve.mean : []) {
      if (value === null || (isDistance && value === 0)) continue;
      if (isDistance) return true;
      if (value <= 0) return false;
      low = Math.min(low, value);
      high = Math.max(high, value);
    }
  }
  return high > 20 * low;
}

function curveChart(metric, parent) {
  let logarithmic = goodForLogarithm(metric);
  const toggle = h('button', {type: 'button', onclick: () => {
    logarithmic = !logarithmic;
    refresh();
  }});
  const chart = new CurveChart(parent, metric, metric + ' over the run, one line per combination',
      toggle);
  function refresh() {
    toggle.textContent = logarithmic ? 'log scale' : 'linear scale';
    toggle.setAttribute('aria-label', metric + ': ' + toggle.textContent + ', change it');
    chart.show({axis: axisLabel(), logarithmic, curves: data.combinations.flatMap((combination, i) => {
      const curve = view.shown.has(i) ? curveOf(combination, metric) : null;
      return curve ? [{...curve, label: combination.label, colour: styleValue('--c' + combination.style % colours),
        dashed: isDashed(combination.style + colours * combination.task) || combination.unfinished}] : [];
    })});
  }
  refresh();
  view.charts.push({chart, refresh});
}

// A button of a legend, which adds `index` to the set `shown` or takes it out.
function legendButton(shown, index, ...children) {
  const button = h('button', {type: 'button', 'aria-pressed': String(shown.has(index)),
    onclick: () => {
      if (!shown.delete(index)) shown.add(index);
      button.setAttribute('aria-pressed', String(shown.has(index)));
      view.refresh();
    }}, ...children);
  return button;
}

// Buttons that show and hide combinations; also colours them.
function legend() {
  return h('div', {class: 'legend', role: 'group', 'aria-label': 'Shown combinations'},
      ...data.combinations.map((combination, i) => {
        if (combination.curves.length === 0) return null;
        const dashed = isDashed(combination.style + colours * combination.task) || combination.unfinished;
        return legendButton(view.shown, i,
            h('span', {class: 'line' + (dashed ? ' dashed' : ''),
              style: 'border-color: ' + colourVariable(combination.style)}),
            combination.label + (combination.unfinished ? ' (unfinished)' : ''));
      }));
}

function curveSections() {
  const isTime = (name) => name.startsWith('time/');
  const isConsensus = (name) => name.startsWith('consensus/');
  const main = metricsOf((name) => !isTime(name) && !isConsensus(name));
  const times = metricsOf(isTime);
  const consensus = metricsOf(isConsensus);

  const curves = section('curves');
  if (main.length + times.length === 0) {
    curves.hidden = true;
  } else {
    const several = data.combinations.some((combination) => combination.score.count > 1);
    curves.append(
        h('div', {class: 'tools'}, h('span', {}, 'against'),
            choice('Horizontal axis', [['step', 'steps'], ['seconds', 'seconds'],
              ['megabytes', 'bytes']], view.axis, (axis) => {
              view.axis = axis;
              view.refresh();
            })),
        data.combinations.length > 1 ? legend() : '');
    const charts = h('div', {class: 'charts'});
    curves.append(charts);
    main.forEach((metric) => curveChart(metric, charts));
    curves.append(h('p', {class: 'note'}, several ?
        'Lines are means over the seeds after equally many steps, and bands are their 95 % ' +
        'intervals. Seconds and bytes are means over the seeds, too. ' : '',
    'All metrics are those of all workers together. metrics.jsonl may have more points.'));
    if (times.length > 0) {
      const inner = h('div', {class: 'charts'});
      const details = h('details', {}, h('summary', {}, 'Times and rates over the run'), inner);
      // Charts in closed details have no size yet, so they are made when opened.
      details.addEventListener('toggle', () => {
        if (details.open && inner.childElementCount === 0) {
          times.forEach((metric) => curveChart(metric, inner));
        }
      });
      curves.append(details);
      details.open = main.length === 0;
    }
  }

  if (consensus.length === 0) {
    section('consensus').hidden = true;
  } else {
    const charts = h('div', {class: 'charts wide', style: 'grid-template-columns: 1fr'});
    section('consensus').append(charts, h('p', {class: 'note'},
        'This is how far the workers’ parameters are from their mean. It is zero where all agree. ' +
        'The choices under Curves also apply here.'));
    consensus.forEach((metric) => curveChart(metric, charts));
  }
}

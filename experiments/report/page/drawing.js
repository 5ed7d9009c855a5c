// Draws curves and stacked bars on a canvas, with tooltips for the pointer and the arrow keys.

// Returns {low, high, marks} of a linear axis with about `count` intervals. With `widen` it ends at
// marks.
function linearScale(low, high, count, widen) {
  if (!(high > low)) high = low + (Math.abs(low) || 1);
  const rough = high / count - low / count;
  const decade = 10 ** Math.floor(Math.log10(rough));
  const step = decade * ([1, 2, 5].find((factor) => decade * factor * 1.001 >= rough) ?? 10);
  const first = widen ? Math.floor(low / step + 1e-9) : Math.ceil(low / step - 1e-9);
  const last = widen ? Math.ceil(high / step - 1e-9) : Math.floor(high / step + 1e-9);
  const marks = Array.from({length: Math.min(last - first + 1, count + 3)}, (_, i) =>
    ({value: (first + i) * step, text: markText((first + i) * step, step)}));
  return widen && last > first ? {low: first * step, high: last * step, marks} : {low, high, marks};
}

// The same for a logarithmic axis, whose marks are the roundest numbers of which there are enough.
function logarithmicScale(low, high, count) {
  const first = Math.floor(Math.log10(low)), last = Math.floor(Math.log10(high));
  const every = Math.ceil((Math.log10(high) - Math.log10(low)) / count);
  const decades = Array.from({length: last - first + 1}, (_, i) => first + i)
      .filter((decade) => decade % every === 0);
  const values = [[1], [1, 2, 5]]
      .map((factors) => decades.flatMap((decade) => factors.map((factor) => factor * 10 ** decade))
          .filter((value) => low <= value && value <= high))
      .find((some) => some.length >= 3);
  const marks = values?.map((value) => ({value, text: number(value, 3)}));
  return {low, high, logarithmic: true, marks: marks ?? linearScale(low, high, count).marks};
}

// Returns the function that maps the values of `scale` to the pixels between `from` and `to`.
function pixelsOf({low, high, logarithmic}, from, to) {
  const warp = logarithmic ? Math.log10 : (value) => value;
  return (value) => from + (to - from) * ((warp(value) - warp(low)) / (warp(high) - warp(low)));
}

// Returns the least and the greatest of the finite `values`, or nothing if there are none.
function extent(values) {
  const finite = values.filter(Number.isFinite);
  return finite.length === 0 ? [] :
      [finite.reduce((a, b) => Math.min(a, b)), finite.reduce((a, b) => Math.max(a, b))];
}

// A figure with a heading. A subclass's paint(width, height) draws `content` and returns the stops,
// which are the places with a tooltip: {x, y, title(), rows: [{colour, text(), dot}]}, in the order
// of the arrow keys. Its distance(stop, x, y) says how far the pointer is from one.
class Chart {
  constructor(parent, title, description, tool) {
    this.stops = [];
    this.selected = -1;
    this.canvas = h('canvas', {role: 'img', tabindex: 0,
      'aria-label': description + '; arrow keys read values',
      onpointermove: (event) => this.point(event), onpointerdown: (event) => this.point(event),
      // A finger leaves as soon as it is lifted, and its tooltip should stay.
      onpointerleave: (event) => event.pointerType === 'touch' || this.select(-1),
      onblur: () => this.select(-1), onkeydown: (event) => this.press(event)});
    this.pen = this.canvas.getContext('2d');
    this.overlay = h('div', {class: 'overlay', 'aria-hidden': 'true'});
    this.plot = h('div', {class: 'plot'}, this.canvas, this.overlay);
    this.spoken = h('div', {class: 'hidden', 'aria-live': 'polite'});
    parent.append(h('figure', {class: 'chart'}, h('h3', {}, h('span', {}, title), tool), this.plot,
        this.spoken));
    new ResizeObserver(() => this.show(this.content)).observe(this.plot);
  }

  show(content) {
    this.content = content;
    const {clientWidth: width, clientHeight: height} = this.plot;
    if (!content || !width) return;
    this.canvas.width = Math.round(width * devicePixelRatio);
    this.canvas.height = Math.round(height * devicePixelRatio);
    this.pen.scale(devicePixelRatio, devicePixelRatio);
    this.pen.font = '12px ' + getComputedStyle(document.body).fontFamily;
    this.pen.textBaseline = 'middle';
    this.stops = this.paint(width, height);
    this.select(-1);
  }

  point({offsetX, offsetY}) {
    const distances = this.stops.map((stop) => this.distance(stop, offsetX, offsetY));
    this.select(distances.indexOf(extent(distances)[0]));
  }

  press(event) {
    const step = {ArrowRight: 1, ArrowLeft: -1, ArrowDown: 1, ArrowUp: -1}[event.key];
    if (!step || this.stops.length === 0) return;
    event.preventDefault();
    this.select(Math.min(this.stops.length - 1, Math.max(0, this.selected + step)));
    const {title, rows} = this.stops[this.selected];
    this.spoken.textContent = [title(), ...rows.map((row) => row.text())].join('; ');
  }

  select(index) {
    this.selected = index;
    const stop = this.stops[index];
    if (!stop) return this.overlay.replaceChildren();
    const dots = stop.rows.filter((row) => row.dot !== undefined).map(({colour, dot}) =>
      h('i', {style: `left: ${stop.x}px; top: ${dot}px; background: ${colour}`}));
    const tooltip = h('div', {class: 'tooltip'}, h('b', {}, stop.title()), ...stop.rows.map((row) =>
      h('div', {}, h('span', {class: 'swatch', style: 'background: ' + row.colour}), row.text())));
    this.overlay.replaceChildren(...dots, tooltip);
    // Beside the stop, on the side with more room, and within the plot where it fits.
    const {offsetWidth: width, offsetHeight: height} = tooltip;
    const {clientWidth: right, clientHeight: bottom} = this.plot;
    const left = stop.x < right / 2 ? stop.x + 12 : stop.x - 12 - width;
    tooltip.style.left = Math.max(0, Math.min(left, right - width)) + 'px';
    tooltip.style.top = Math.max(0, Math.min(stop.y - height / 2, bottom - height)) + 'px';
  }

  text(text, x, y, textAlign, colour = '--soft') {
    Object.assign(this.pen, {fillStyle: styleValue(colour), textAlign}).fillText(text, x, y);
  }

  box(colour, x, y, width, height) {
    Object.assign(this.pen, {fillStyle: colour}).fillRect(x, y, width, height);
  }

  // Returns the frame that leaves room for `labels` on the left, and for the axis below.
  frame(labels, width, height) {
    const widest = Math.max(0, ...labels.map((label) => this.pen.measureText(label).width));
    return {left: Math.ceil(widest) + 12, right: width - 22, top: 8, bottom: height - 44};
  }

  // Draws the horizontal axis from 0 to `end`, and returns the function that maps it to pixels.
  axisBelow({left, right, top, bottom}, title, end, widen) {
    const scale = linearScale(0, end, Math.max(3, Math.min(7, Math.floor((right - left) / 55))), widen);
    const x = pixelsOf(scale, left, right);
    for (const {value, text} of scale.marks) {
      this.box(styleValue('--grid'), Math.round(x(value)), top, 1, bottom - top);
      this.text(text, x(value), bottom + 15, 'center');
    }
    this.box(styleValue('--line'), left, top, 1, bottom - top);
    this.box(styleValue('--line'), left, bottom, right - left, 1);
    this.text(title, (left + right) / 2, bottom + 35, 'center');
    return x;
  }
}

// Shows {axis, logarithmic, curves: [{label, colour, dashed, x, mean, half}]}. `half` is the half
// width of a band, if there is one. A mean that is null leaves a gap.
class CurveChart extends Chart {
  distance(stop, x) {
    return Math.abs(stop.x - x);
  }

  // Returns the runs of consecutive points. A logarithmic axis has no place for what is not positive.
  piecesOf(curve) {
    const pieces = [[]];
    curve.mean.forEach((mean, k) => {
      if (mean === null || curve.x[k] === null || (this.content.logarithmic && mean <= 0)) {
        pieces.push([]);
      } else {
        const half = curve.half?.[k] ?? null;
        const band = [mean - half, mean + half].map((end) => within(curve.limits, mean, end));
        pieces.at(-1).push({x: curve.x[k], mean, half, band});
      }
    });
    return pieces.filter((piece) => piece.length > 0);
  }

  verticalScale(points) {
    const [least, most] = extent(points.map((point) => point.mean));
    if (least === undefined) return linearScale(0, 1, 6, true);
    const [low, high] = extent(points.flatMap(({band}) => band));
    // A band may reach below zero, so a logarithmic axis begins below the means.
    if (this.content.logarithmic) return logarithmicScale(least * 0.8, high * 1.1, 6);
    // A metric that never changes is drawn in the middle of an axis of its own size.
    const margin = least === most ? Math.abs(least) || 1 : 0;
    return linearScale(Math.min(low, least - margin), Math.max(high, most + margin), 6, true);
  }

  paint(width, height) {
    const {axis, curves} = this.content;
    const pieces = curves.flatMap((curve) => this.piecesOf(curve).map((points) => ({curve, points})));
    const scale = this.verticalScale(pieces.flatMap((piece) => piece.points));
    const frame = this.frame(scale.marks.map((mark) => mark.text), width, height);
    const y = pixelsOf(scale, frame.bottom, frame.top);
    for (const {value, text} of scale.marks) {
      this.box(styleValue('--grid'), frame.left, Math.round(y(value)), frame.right - frame.left, 1);
      this.text(text, frame.left - 8, y(value), 'right');
    }
    const x = this.axisBelow(frame, axis, extent(curves.flatMap((curve) => curve.x))[1]);
    const pathOf = (corners) => {
      const path = new Path2D();
      for (const [at, value] of corners) path.lineTo(x(at), y(Math.max(value, scale.low)));
      return path;
    };
    const pen = Object.assign(this.pen, {lineWidth: 2, lineJoin: 'round'});
    pen.globalAlpha = curves.length > 4 ? 0.1 : 0.17;
    for (const {curve, points} of pieces) {
      const edge = (side) => points.map((point) => [point.x, point.band[side]]);
      pen.fillStyle = curve.colour;
      if (curve.half) pen.fill(pathOf([...edge(1), ...edge(0).reverse()]));
    }
    pen.globalAlpha = 1;
    for (const {curve, points} of [...pieces].reverse()) {  // The best is on top.
      pen.strokeStyle = pen.fillStyle = curve.colour;
      pen.setLineDash(curve.dashed ? [6, 4] : []);
      pen.stroke(pathOf(points.map((point) => [point.x, point.mean])));
      if (points.length > 1) continue;
      pen.beginPath();
      pen.arc(x(points[0].x), y(points[0].mean), 3.5, 0, 2 * Math.PI);
      pen.fill();
    }
    return this.stopsOf(pieces, x, y);
  }

  // Points with the same horizontal value share a stop.
  stopsOf(pieces, x, y) {
    const stops = new Map();
    for (const {curve: {label, colour}, points} of pieces) {
      for (const {x: at, mean, half} of points) {
        if (!stops.has(at)) {
          stops.set(at, {x: x(at), y: y(mean), rows: [],
            title: () => this.content.axis + ' ' + number(at, 6)});
        }
        stops.get(at).rows.push({colour, dot: y(mean),
          text: () => label + ': ' + number(mean, 5) + (half === null ? '' : ' ± ' + number(half, 2))});
      }
    }
    return [...stops.values()].sort((a, b) => a.x - b.x);
  }
}

// Shows {axis, unit, labels, parts: [{label, colour, values}]}, with a bar for each label.
class BarChart extends Chart {
  distance(stop, _x, y) {
    return Math.abs(stop.y - y);
  }

  paint(width, height) {
    const {axis, unit, labels, parts} = this.content;
    const most = width < 640 ? 16 : 36;
    const short = labels.map((label) => label.length > most ? label.slice(0, most - 1) + '…' : label);
    const frame = this.frame(short, width, height);
    const sum = (some, row) => some.reduce((total, part) => total + (part.values[row] ?? 0), 0);
    const x = this.axisBelow(frame, axis, extent(labels.map((_, row) => sum(parts, row)))[1], true);
    const pitch = (frame.bottom - frame.top) / labels.length;
    return labels.map((label, row) => {
      const y = frame.top + (row + 0.5) * pitch;
      this.text(short[row], frame.left - 8, y, 'right', '--ink');
      parts.forEach((part, i) => {
        const [from, to] = [i, i + 1].map((count) => x(sum(parts.slice(0, count), row)));
        this.box(part.colour, from, y - 0.3 * pitch, to - from, 0.6 * pitch);
      });
      return {x: x(sum(parts, row)), y, title: () => label, rows: parts.map((part) =>
        ({colour: part.colour, text: () => `${part.label}: ${number(part.values[row])} ${unit}`}))};
    });
  }
}

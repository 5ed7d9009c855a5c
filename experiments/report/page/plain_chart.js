// Draws the report's curves and stacked bars where Starling was built without Chart.js
// (third_party/chartjs). It takes the part of Chart.js's options that the report uses, and has no tooltips.
class PlainChart {
  static defaults = {font: {}};

  constructor(canvas, {type, data, options}) {
    Object.assign(this, {canvas, type, data, options, pen: canvas.getContext('2d')});
    canvas.style.cssText = 'position: absolute; width: 100%; height: 100%';
    new ResizeObserver(() => this.update()).observe(canvas.parentNode);
  }

  update() {
    const {clientWidth: width, clientHeight: height} = this.canvas.parentNode;
    if (!width || !this.options.scales) return;
    this.canvas.width = width * devicePixelRatio;
    this.canvas.height = height * devicePixelRatio;
    this.pen.scale(devicePixelRatio, devicePixelRatio);
    this.pen.font = '12px ' + PlainChart.defaults.font.family;
    this.pen.textBaseline = 'middle';
    const frame = {left: 60, right: width - 20, top: 10, bottom: height - 42};
    if (this.type === 'bar') this.bars(frame); else this.curves(frame);
    this.text(this.options.scales.x.title.text, (frame.left + frame.right) / 2, height - 9, 'center');
  }

  // Returns {at, marks, step} of an axis that maps `values` to the pixels between `from` and `to`.
  static axis(scale, values, from, to) {
    const logarithmic = scale.type === 'logarithmic';
    const warp = logarithmic ? Math.log10 : (value) => value;
    const known = [...values, scale.suggestedMin, scale.suggestedMax].filter(Number.isFinite);
    const least = scale.min ?? known.reduce((a, b) => Math.min(a, b), known[0] ?? 1);
    const low = warp(least);
    let high = warp(scale.max ?? known.reduce((a, b) => Math.max(a, b), least));
    if (!(high > low)) high = low + (Math.abs(low) || 1);
    const decade = 10 ** Math.floor(Math.log10((high - low) / 6));
    let step = decade * [1, 2, 5, 10].find((factor) => decade * factor * 6.001 >= high - low);
    if (logarithmic && high - low >= 2) step = Math.ceil(step);
    const first = Math.ceil(low / step);
    const marks = Array.from({length: 8}, (_, i) => (first + i) * step).filter((mark) => mark <= high);
    return {
      at: (value) => from + (to - from) * (warp(value) - low) / (high - low),
      marks: marks.map((mark) => logarithmic ?
        {value: 10 ** mark, text: number(10 ** mark, 3)} : {value: mark, text: markText(mark, step)}),
    };
  }

  text(text, x, y, textAlign) {
    Object.assign(this.pen, {fillStyle: styleValue('--soft'), textAlign}).fillText(text, x, y);
  }

  box(colour, x, y, width, height) {
    Object.assign(this.pen, {fillStyle: colour}).fillRect(x, y, width, height);
  }

  markBelow(axis, frame) {
    for (const {value, text} of axis.marks) {
      this.box(styleValue('--grid'), axis.at(value), frame.top, 1, frame.bottom - frame.top);
      this.text(text, axis.at(value), frame.bottom + 12, 'center');
    }
  }

  curves(frame) {
    const {pen, data: {datasets}, options: {scales}} = this;
    const points = datasets.flatMap((set) => set.data);
    const x = PlainChart.axis(scales.x, points.map((point) => point.x), frame.left, frame.right);
    const y = PlainChart.axis(scales.y, points.map((point) => point.y), frame.bottom, frame.top);
    this.markBelow(x, frame);
    for (const {value, text} of y.marks) {
      this.box(styleValue('--grid'), frame.left, y.at(value), frame.right - frame.left, 1);
      this.text(text, frame.left - 6, y.at(value), 'right');
    }
    datasets.forEach((set, i) => {
      if (set.band && !set.fill) return;  // the lower edge, which is drawn with the upper one
      const outline = set.band ? [...set.data, ...[...datasets[i + 1].data].reverse()] : set.data;
      const path = new Path2D();
      let joined = false;
      for (const point of outline) {
        if (point.y !== null) {
          path[joined ? 'lineTo' : 'moveTo'](x.at(point.x), y.at(point.y));
          if (set.pointRadius) this.box(set.borderColor, x.at(point.x) - 3, y.at(point.y) - 3, 6, 6);
        }
        joined = point.y !== null || (set.band && joined);
      }
      Object.assign(pen, {fillStyle: set.backgroundColor, strokeStyle: set.borderColor, lineWidth: 2});
      pen.setLineDash(set.borderDash ?? []);
      if (set.band) pen.fill(path); else pen.stroke(path);
    });
  }

  bars(frame) {
    const {labels, datasets} = this.data;
    const widthOf = (text) => this.pen.measureText(text).width;
    let left = 0;
    for (const set of datasets) {
      this.box(set.backgroundColor, left, 4, 12, 12);
      this.text(set.label, left + 16, 10, 'left');
      left += 28 + widthOf(set.label);
    }
    Object.assign(frame, {top: 28, left: 12 + Math.max(...labels.map(widthOf))});
    const sum = (sets, row) => sets.reduce((total, set) => total + (set.data[row] ?? 0), 0);
    const x = PlainChart.axis({min: 0}, labels.map((_, row) => sum(datasets, row)), frame.left, frame.right);
    this.markBelow(x, frame);
    const pitch = (frame.bottom - frame.top) / labels.length;
    labels.forEach((label, row) => {
      const middle = frame.top + (row + 0.5) * pitch;
      this.text(label, frame.left - 6, middle, 'right');
      datasets.forEach((set, i) => {
        const [from, to] = [i, i + 1].map((count) => x.at(sum(datasets.slice(0, count), row)));
        this.box(set.backgroundColor, from, middle - 0.3 * pitch, to - from, 0.6 * pitch);
      });
    });
  }
}

window.Chart ??= PlainChart;

#include "experiments/output/line_chart.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "experiments/output/csv.h"
#include "experiments/output/svg.h"

namespace starling {
namespace {

constexpr double kWidth = 420, kHeight = 260, kLeft = 66, kTop = 16, kRight = 16;
constexpr double kPanelWidth = 160, kPanelHeight = 130, kPanelGap = 52, kTextRow = 16;
constexpr double kLetterWidth = 6.6;       // at size 11, with room for wide fonts
constexpr double kShortAxis = 20;          // a logarithmic axis up to this ratio has finer marks
constexpr double kLongestLinearRange = 8;  // of tuned values, as a ratio

std::string Number(double value) { return absl::StrFormat("%.6g", value); }

// Returns the marks of a short logarithmic axis. The first one is at or below `low`.
std::vector<double> FineMarks(double low, double high) {
  std::vector<double> marks;
  const double first = std::pow(10, std::floor(std::log10(low)));
  for (const double decade : {first, 10 * first, 100 * first}) {
    for (const double factor : {1.0, 1.5, 2.0, 3.0, 5.0, 7.0}) {
      if (decade * factor <= low) marks.clear();
      if (decade * factor <= high) marks.push_back(decade * factor);
    }
  }
  return marks;
}

// Maps numbers to places on the paper.
class AxisScale {
 public:
  AxisScale(double low, double high, bool logarithmic, double from, double to)
      : low_(low), high_(high), logarithmic_(logarithmic), from_(from), to_(to) {
    if (logarithmic && high / low <= kShortAxis) fine_marks_ = FineMarks(low, high);
    if (!fine_marks_.empty()) low_ = fine_marks_[0];  // Curves end there, and are read off there.
    if (!IsOneValue(low, high)) return;
    // A single value stands in the middle.
    low_ = logarithmic ? low / 2 : low - 0.5;
    high_ = logarithmic ? high * 2 : high + 0.5;
  }

  // A number beyond an end of the axis is drawn at that end.
  double At(double value) const {
    const double share = (Of(std::clamp(value, low_, high_)) - Of(low_)) / (Of(high_) - Of(low_));
    return from_ + share * (to_ - from_);
  }

  std::vector<double> Marks(int count) const {
    if (!logarithmic_) return Ticks(low_, high_, count);
    if (!fine_marks_.empty()) return fine_marks_;
    const double decades = std::log10(high_) - std::log10(low_);
    const bool many = decades > 3;
    const double stride = std::pow(10, std::max(1.0, std::ceil(decades / (count + 2))));
    std::vector<double> marks;
    for (double decade = std::pow(10, std::floor(std::log10(low_))); decade > 0 && decade <= high_;
         decade *= stride) {
      for (const double factor : {1.0, 2.0, 5.0}) {
        const double mark = decade * factor;
        if ((factor == 1 || !many) && mark >= low_ && mark <= high_) marks.push_back(mark);
      }
    }
    return marks;
  }

 private:
  double Of(double value) const { return logarithmic_ ? std::log(value) : value; }

  double low_, high_;
  bool logarithmic_;
  double from_, to_;
  std::vector<double> fine_marks_;
};

struct AxisRange {
  double low = INFINITY, high = -INFINITY;

  void Add(double value) {
    if (!std::isfinite(value)) return;
    low = std::min(low, value);
    high = std::max(high, value);
  }
};

// Returns the stretches of the series without gaps, as pairs of indices [first, last).
std::vector<std::pair<size_t, size_t>> Pieces(const ChartSeries& series) {
  std::vector<std::pair<size_t, size_t>> pieces;
  for (size_t i = 0; i < series.mean.size(); ++i) {
    if (!std::isfinite(series.mean[i])) continue;
    if (!pieces.empty() && pieces.back().second == i) {
      ++pieces.back().second;
    } else {
      pieces.emplace_back(i, i + 1);
    }
  }
  return pieces;
}

double BandEnd(const LineChart& chart, double mean, double offset) {
  return WithinLimits({chart.least, chart.most}, mean, mean + offset);
}

size_t StyleOf(const LineChart& chart, size_t index) {
  return chart.series[index].style.value_or(index);
}

std::string Polyline(const std::string& points, const char* colour, double width,
                     absl::string_view dashes) {
  return absl::StrCat("<polyline fill=\"none\" stroke=\"", colour, "\" stroke-width=\"", width,
                      dashes.empty() ? "" : "\" stroke-dasharray=\"", dashes,
                      "\" stroke-linejoin=\"round\" points=\"", points, "\"/>\n");
}

const char* DashesOf(size_t style) { return style < kLineStyles / 2 ? "" : "5 3"; }

std::string Marker(double x, double y, const char* colour, bool open) {
  return absl::StrFormat(
      "<circle cx=\"%.1f\" cy=\"%.1f\" r=\"2.8\" fill=\"%s\" stroke=\"%s\" "
      "stroke-width=\"1.3\"/>\n",
      x, y, open ? "#ffffff" : colour, colour);
}

std::string Ring(double x, double y, const char* colour) {
  return absl::StrFormat(
      "<circle cx=\"%.1f\" cy=\"%.1f\" r=\"6.5\" fill=\"none\" stroke=\"%s\" "
      "stroke-width=\"1.3\"/>\n",
      x, y, colour);
}

// Adds the band of a series to `bands`, and the rest to `lines`.
void DrawSeries(const LineChart& chart, size_t index, const AxisScale& x, const AxisScale& y,
                std::string* bands, std::string* lines) {
  const ChartSeries& series = chart.series[index];
  const size_t style = StyleOf(chart, index);
  const char* colour = SvgColour(style);
  const auto place = [&](double at, double value) {
    return absl::StrFormat("%.1f,%.1f", x.At(at), y.At(value));
  };
  for (const auto& [first, last] : Pieces(series)) {
    std::vector<std::string> band, line;
    for (size_t i = first; i < last; ++i) line.push_back(place(series.x[i], series.mean[i]));
    if (!series.half_width.empty()) {
      for (size_t i = first; i < last; ++i) {
        band.push_back(place(series.x[i], BandEnd(chart, series.mean[i], series.half_width[i])));
      }
      for (size_t i = last; i-- > first;) {
        band.push_back(place(series.x[i], BandEnd(chart, series.mean[i], -series.half_width[i])));
      }
      absl::StrAppend(bands, "<polygon fill=\"", colour, "\" fill-opacity=\"0.18\" points=\"",
                      absl::StrJoin(band, " "), "\"/>\n");
    }
    if (series.is_connected) {
      *lines += Polyline(absl::StrJoin(line, " "), colour, 1.6, DashesOf(style));
    }
    if (line.size() > 1 && !chart.shows_trials) continue;
    for (size_t i = first; i < last; ++i) {
      *lines += Marker(x.At(series.x[i]), y.At(series.mean[i]), colour, false);
      if (series.circled == i) *lines += Ring(x.At(series.x[i]), y.At(series.mean[i]), colour);
    }
  }
  if (!series.test || !std::isfinite(series.test->mean)) return;
  if (!series.mean.empty() && std::isfinite(series.mean.back())) {
    *lines += Polyline(absl::StrCat(place(series.x.back(), series.mean.back()), " ",
                                    place(series.test->x, series.test->mean)),
                       colour, 1.2, "1.5 2");
  }
  *lines += Marker(x.At(series.test->x), y.At(series.test->mean), colour, true);
}

struct PlotArea {
  double left, top, width, height;
};

std::string PanelSvg(const LineChart& chart, size_t panel, const PlotArea& area) {
  std::vector<size_t> shown;
  AxisRange xs, means, ys;
  if (!chart.shows_trials) xs.Add(0);
  const auto add = [&](const ChartSeries& series, double at, double mean, double half) {
    if (!std::isfinite(mean)) return;
    if (series.panel == panel) xs.Add(at);
    means.Add(mean);
    for (const double offset : {0.0, -half, half}) ys.Add(BandEnd(chart, mean, offset));
  };
  for (size_t s = 0; s < chart.series.size(); ++s) {
    const ChartSeries& series = chart.series[s];
    if (StyleOf(chart, s) >= kLineStyles) continue;
    if (series.panel == panel) shown.push_back(s);
    if (series.panel != panel && !std::isfinite(chart.most)) continue;
    for (size_t i = 0; i < series.mean.size(); ++i) {
      add(series, series.x[i], series.mean[i],
          series.half_width.empty() ? 0 : series.half_width[i]);
    }
    if (series.test) add(series, series.test->x, series.test->mean, 0);
  }
  const std::string frame = absl::StrFormat(
      "<rect x=\"%.1f\" y=\"%.1f\" width=\"%.1f\" height=\"%.1f\" fill=\"none\" "
      "stroke=\"#9aa0a6\"/>\n",
      area.left, area.top, area.width, area.height);
  if (!(means.low <= means.high)) return frame;
  const bool logarithmic = means.low > 0 && (chart.is_always_logarithmic ||
                                             means.high / means.low > chart.logarithmic_from);
  if (logarithmic) ys.low = std::max(ys.low, means.low / 2);  // a band may reach below zero
  if (IsOneValue(ys.low, ys.high) && std::isfinite(chart.most) && means.low >= chart.least &&
      means.high <= chart.most) {
    ys = {chart.least, chart.most};
  }
  const double right = area.left + area.width, bottom = area.top + area.height;
  if (!chart.shows_trials && xs.high <= 0) xs.high = 1;
  if (!(xs.low <= xs.high)) return frame;
  const AxisScale x(xs.low, xs.high, xs.low > 0 && xs.high / xs.low > kLongestLinearRange,
                    area.left, right);
  const AxisScale y(ys.low, ys.high, logarithmic, bottom, area.top);
  std::string svg, lines;
  for (const double mark : y.Marks(5)) {
    absl::StrAppend(&svg,
                    absl::StrFormat("<line x1=\"%.1f\" x2=\"%.1f\" y1=\"%.1f\" y2=\"%.1f\" "
                                    "stroke=\"#e3e5e8\"/>\n",
                                    area.left, right, y.At(mark), y.At(mark)),
                    SvgText(area.left - 6, y.At(mark) + 4, "end", 11, absl::StrFormat("%g", mark)));
  }
  double free_from = -INFINITY;
  for (const double mark : x.Marks(area.width < kWidth ? 4 : 5)) {
    const std::string text = absl::StrFormat("%g", mark);
    const double half_width = kLetterWidth * static_cast<double>(text.size() + 1) / 2;
    if (chart.shows_trials && x.At(mark) - half_width < free_from) continue;
    free_from = x.At(mark) + half_width;
    svg += SvgText(x.At(mark), bottom + 16, "middle", 11, text);
  }
  // The first line is on top.
  for (auto s = shown.rbegin(); s != shown.rend(); ++s) DrawSeries(chart, *s, x, y, &svg, &lines);
  return absl::StrCat(svg, frame, lines);
}

// Breaks a text at its commas if it is wider than `width`.
std::vector<std::string> LinesWithin(const std::string& text, double width) {
  if (kLetterWidth * static_cast<double>(text.size()) <= width) return {text};
  return absl::StrSplit(text, ", ");
}

// Draws the legend from `top` down, and moves `top` below it. It widens `width` if a label needs
// that.
std::string LegendSvg(const LineChart& chart, double* top, double* width) {
  std::map<size_t, std::string> entries;
  std::set<size_t> omitted;
  bool has_test = false;
  for (size_t s = 0; s < chart.series.size(); ++s) {
    const ChartSeries& series = chart.series[s];
    if (StyleOf(chart, s) >= kLineStyles) {
      omitted.insert(StyleOf(chart, s));
      continue;
    }
    entries[StyleOf(chart, s)] = series.legend.empty() ? series.label : series.legend;
    has_test = has_test || series.test;
  }
  constexpr size_t kTestEntry = kLineStyles, kOmittedEntry = kLineStyles + 1;
  if (has_test) entries[kTestEntry] = "final test";
  if (!omitted.empty()) entries[kOmittedEntry] = absl::StrCat(omitted.size(), " more not drawn");
  size_t longest = 0;
  for (const auto& [style, text] : entries) longest = std::max(longest, text.size());
  const double column = 36 + kLetterWidth * static_cast<double>(longest);
  *width = std::max(*width, kLeft + column);
  double left = kLeft;
  std::string svg;
  for (const auto& [style, text] : entries) {
    if (left > kLeft && left + column > *width) {
      left = kLeft;
      *top += kTextRow;
    }
    if (style == kTestEntry) {
      svg += Marker(left + 9, *top, "#5f6368", true);
    } else if (style != kOmittedEntry) {
      svg += Polyline(absl::StrFormat("%.1f,%.1f %.1f,%.1f", left, *top, left + 18, *top),
                      SvgColour(style), 2.5, DashesOf(style));
    }
    svg += SvgText(left + 24, *top + 4, "start", 11, text);
    left += column;
  }
  *top += kTextRow;
  return svg;
}

// Leaves out the zeros, unless there is nothing else.
LineChart WithoutZeros(LineChart chart) {
  std::set<size_t> drawn;
  for (size_t s = 0; s < chart.series.size(); ++s) {
    for (const double mean : chart.series[s].mean) {
      if (mean != 0) drawn.insert(StyleOf(chart, s));
    }
  }
  if (drawn.empty()) return chart;
  for (size_t s = 0; s < chart.series.size(); ++s) {
    ChartSeries& series = chart.series[s];
    std::replace(series.mean.begin(), series.mean.end(), 0.0, std::nan(""));
    if (drawn.count(StyleOf(chart, s)) > 0) continue;
    series.legend = (series.legend.empty() ? series.label : series.legend) + " (always 0)";
  }
  return chart;
}

}  // namespace

bool IsOneValue(double low, double high) {
  return !(high - low > 1e-9 * std::max(std::abs(low), std::abs(high)));
}

std::vector<double> Ticks(double low, double high, int count) {
  double step = std::pow(10, std::floor(std::log10((high - low) / count)));
  for (const double factor : {2.0, 2.5, 2.0}) {  // steps of 1, 2, 5 and 10
    if ((high - low) / step > count) step *= factor;
  }
  std::vector<double> ticks;
  for (double i = std::ceil(low / step - 1e-9); i * step <= high + 1e-9 * step; ++i) {
    ticks.push_back(i * step + 0.0);  // turns -0 into 0
  }
  return ticks;
}

double WithinLimits(std::pair<double, double> limits, double mean, double end) {
  const auto [least, most] = limits;
  return mean < least || mean > most ? end : std::clamp(end, least, most);
}

std::string LineChartSvg(const LineChart& given) {
  const LineChart chart = given.is_always_logarithmic ? WithoutZeros(given) : given;
  const size_t panels = std::max<size_t>(chart.panels.size(), 1);
  const size_t across = panels == 4 ? 2 : std::min<size_t>(panels, 3);
  PlotArea area = {kLeft, kTop, kWidth, kHeight};
  if (panels > 1) area = {kLeft + 8, kTop, across == 2 ? 200 : kPanelWidth, kPanelHeight};
  std::vector<std::vector<std::string>> titles;
  size_t title_rows = 0;
  for (const std::string& panel : chart.panels) {
    title_rows = std::max(title_rows, titles.emplace_back(LinesWithin(panel, area.width)).size());
    for (const std::string& line : titles.back()) {
      area.width = std::max(area.width, kLetterWidth * static_cast<double>(line.size()));
    }
  }
  const double head = kTextRow * static_cast<double>(title_rows);
  std::string svg;
  double right = 0, bottom = 0;
  for (size_t panel = 0; panel < panels; ++panel) {
    const size_t row = panel / across;
    PlotArea own = area;
    own.left += static_cast<double>(panel % across) * (area.width + kPanelGap);
    own.top += head + static_cast<double>(row) * (head + area.height + 2 * kTextRow);
    svg += PanelSvg(chart, panel, own);
    for (size_t i = 0; panel < titles.size() && i < titles[panel].size(); ++i) {
      svg +=
          SvgText(own.left + own.width / 2, own.top - head + 9 + kTextRow * static_cast<double>(i),
                  "middle", 11, titles[panel][i]);
    }
    right = std::max(right, own.left + own.width);
    bottom = own.top + own.height;
  }
  svg += SvgText((area.left + right) / 2, bottom + 34, "middle", 12, chart.x_label);
  const double top = kTop + head;
  double at = 14;
  for (const std::string& line : LinesWithin(chart.y_label, bottom - top)) {
    svg += SvgTextUpwards(at, (top + bottom) / 2, 12, line);
    at += 13;
  }
  double width = right + kRight, height = bottom + 52;
  svg += LegendSvg(chart, &height, &width);
  return absl::StrCat(SvgHead(width, height), svg, "</svg>\n");
}

std::string LineChartCsv(const LineChart& chart) {
  std::vector<std::string> header = {"series", "x", "mean", "low", "high"};
  if (!chart.panels.empty()) header.insert(header.end(), {"method", "task"});
  if (std::any_of(chart.series.begin(), chart.series.end(),
                  [](const ChartSeries& series) { return series.test.has_value(); })) {
    header.insert(header.end(), {"test_x", "test_mean", "test_low", "test_high"});
  }
  std::string text = CsvRow(header);
  for (const ChartSeries& series : chart.series) {
    for (size_t i = 0; i < series.mean.size(); ++i) {
      std::vector<std::string> row = {series.label};
      const auto add = [&](double x, double mean, bool band, double half) {
        row.insert(row.end(),
                   {Number(x), Number(mean), band ? Number(BandEnd(chart, mean, -half)) : "",
                    band ? Number(BandEnd(chart, mean, half)) : ""});
      };
      const bool band = !series.half_width.empty();
      add(series.x[i], series.mean[i], band, band ? series.half_width[i] : 0);
      if (!chart.panels.empty()) row.insert(row.end(), {series.legend, chart.panels[series.panel]});
      if (series.test && i + 1 == series.mean.size()) {
        const ChartSeries::Test& test = *series.test;
        add(test.x, test.mean, !std::isnan(test.half_width), test.half_width);
      }
      row.resize(header.size());
      text += CsvRow(row);
    }
  }
  return text;
}

}  // namespace starling

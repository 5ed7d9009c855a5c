// Line charts for papers. A chart shows means with bands around them, as a figure in SVG and as a
// table of its numbers.
#ifndef EXPERIMENTS_OUTPUT_LINE_CHART_H_
#define EXPERIMENTS_OUTPUT_LINE_CHART_H_

#include <cmath>
#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace starling {

// So many lines can be told apart: ten colours, solid and dashed.
inline constexpr size_t kLineStyles = 20;

// One line of a chart. It has a gap wherever a value is not finite.
struct ChartSeries {
  std::string label;
  std::vector<double> x, mean;
  std::vector<double> half_width;  // half the height of the band at each point; empty for no band

  size_t panel = 0;  // its index in LineChart::panels
  // Lines of one style share their entry in the legend. Absent: the line's index in the chart.
  // Lines beyond kLineStyles are only in the table, and the legend counts them.
  std::optional<size_t> style = std::nullopt;
  std::string legend = "";  // if it differs from `label`

  // A result on test data after the line's end. It is an open circle, which a dotted line leads to.
  struct Test {
    double x = 0, mean = 0, half_width = NAN;
  };
  std::optional<Test> test = std::nullopt;

  // These are for trials. A line would credit x with the effect of whatever else differs.
  bool is_connected = true;
  std::optional<size_t> circled = std::nullopt;  // the index of a point
};

struct LineChart {
  std::string x_label, y_label;
  std::vector<ChartSeries> series;
  std::vector<std::string> panels = {};       // their titles; empty for a single plot
  double least = -INFINITY, most = INFINITY;  // where bands are cut
  double logarithmic_from = 20;               // a ratio of the largest to the smallest mean
  // If so, means of 0 are not drawn, and the legend names the lines that have no others.
  bool is_always_logarithmic = false;
  // If so, x is a tuned value. Points have markers, and a wide range has a logarithmic axis.
  bool shows_trials = false;
};

// Returns the figure. Panels share their y axis if `most` is finite. The y axis of each panel is
// logarithmic if all means are positive and the largest is more than `logarithmic_from` times
// the smallest.
std::string LineChartSvg(const LineChart& given);

// Returns a table with the columns series,x,mean,low,high and a row for each point. `low` and
// `high` are the ends of the band and empty if there is none. A chart with panels adds the columns
// method and task, for legend and panel. One with test results adds
// test_x,test_mean,test_low,test_high to each line's last row.
std::string LineChartCsv(const LineChart& chart);

// Returns an end of the interval around `mean`, cut at the least and the largest possible value. A
// mean beyond these shows that they do not apply.
double WithinLimits(std::pair<double, double> limits, double mean, double end);

// Returns whether numbers between `low` and `high` differ by rounding errors at most. Means of
// equal numbers do. An axis must not be stretched over them.
bool IsOneValue(double low, double high);

// Returns about `count` round numbers between `low` and `high`, for the marks of an axis. These
// must not be IsOneValue.
std::vector<double> Ticks(double low, double high, int count);

}  // namespace starling

#endif  // EXPERIMENTS_OUTPUT_LINE_CHART_H_

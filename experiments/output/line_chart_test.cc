#include "experiments/output/line_chart.h"

#include <cmath>
#include <string>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Not;

LineChart TwoSeries() {
  return {"steps",
          "loss",
          {{"with a band", {0, 10}, {2, 1}, {0.5, 0.25}}, {"a <b> & c", {0, 10}, {1.5, 1.2}, {}}}};
}

TEST(LineChartTest, CsvHasARowPerPoint) {
  EXPECT_EQ(LineChartCsv(TwoSeries()),
            "series,x,mean,low,high\n"
            "with a band,0,2,1.5,2.5\n"
            "with a band,10,1,0.75,1.25\n"
            "a <b> & c,0,1.5,,\n"
            "a <b> & c,10,1.2,,\n");
}

TEST(LineChartTest, DrawsLinesBandsAndLabels) {
  const std::string svg = LineChartSvg(TwoSeries());
  // The plot is 420 x 260 at 66, 16 and goes from 0.75 to 2.5: 2.5 is on top, 0.75 at the bottom.
  EXPECT_THAT(svg, HasSubstr("points=\"66.0,16.0 486.0,201.7 486.0,276.0 66.0,164.6\""));
  EXPECT_THAT(svg, HasSubstr("points=\"66.0,90.3 486.0,238.9\""));
  EXPECT_THAT(svg, HasSubstr("a &lt;b&gt; &amp; c"));
  EXPECT_THAT(svg, Not(HasSubstr("nan")));
}

TEST(LineChartTest, IsLogarithmicWhereMeansDifferALot) {
  // On a logarithmic axis 10 lies half way between 1 and 100.
  const LineChart chart{"", "", {{"a", {0, 1, 2}, {100, 10, 1}, {}}}};
  EXPECT_THAT(LineChartSvg(chart), HasSubstr("points=\"66.0,16.0 276.0,146.0 486.0,276.0\""));
}

TEST(LineChartTest, AShortLogarithmicAxisHasMarksAroundItsLowestValue) {
  LineChart chart{"", "", {{"a", {0, 10, 20}, {1.8, 0.6, 0.23}, {}}}};
  chart.logarithmic_from = 3;
  const std::string svg = LineChartSvg(chart);
  // The axis begins at 0.2, so 0.6 lies half way.
  EXPECT_THAT(svg, HasSubstr("points=\"66.0,16.0 276.0,146.0 "));
  for (const char* mark : {">0.2<", ">0.3<", ">0.5<", ">0.7<", ">1<", ">1.5<"}) {
    EXPECT_THAT(svg, HasSubstr(mark));
  }
  EXPECT_THAT(svg, Not(HasSubstr(">0.15<")));
}

TEST(LineChartTest, LeavesAGapWhereThereIsNoNumber) {
  const LineChart chart{"", "", {{"a", {0, 1, 2, 3}, {2, 1, NAN, 1}, {}}}};
  const std::string svg = LineChartSvg(chart);
  EXPECT_THAT(svg, HasSubstr("points=\"66.0,16.0 206.0,276.0\""));
  EXPECT_THAT(svg, HasSubstr("points=\"486.0,276.0\""));
}

// The mean of ten seeds' equal learning rates is not the same number in each step.
TEST(LineChartTest, DrawsNumbersThatDifferByRoundingAsOne) {
  const double rounded = std::nextafter(0.01, 1);
  const std::string svg = LineChartSvg({"", "", {{"a", {0, 1}, {0.01, rounded}, {}}}});
  EXPECT_THAT(svg, HasSubstr("points=\"66.0,146.0 486.0,146.0\""));
}

TEST(LineChartTest, BandsAreCutAtTheLimits) {
  LineChart chart{"", "", {{"a", {0, 1}, {0.25, 0.75}, {0.5, 0.5}}}};
  chart.least = 0;
  chart.most = 1;
  EXPECT_EQ(LineChartCsv(chart), "series,x,mean,low,high\na,0,0.25,0,0.75\na,1,0.75,0.25,1\n");
  EXPECT_THAT(LineChartSvg(chart), HasSubstr("\"66.0,81.0 486.0,16.0 486.0,211.0 66.0,276.0\""));
  EXPECT_EQ(WithinLimits({0, 1}, /*mean=*/90, /*end=*/95), 95);  // in percent
}

TEST(LineChartTest, PanelsOfABoundedMetricShareTheirAxis) {
  LineChart chart{
      "", "", {{"a", {0, 1}, {0.25, 0.5}, {}}, {"a", {0, 1}, {0.5, 0.75}, {}}}, {"x", "y"}};
  chart.series[1].panel = 1;
  // The first panel is 200 x 130 at 74, 32.
  EXPECT_THAT(LineChartSvg(chart), HasSubstr("points=\"74.0,162.0 274.0,32.0\""));
  chart.most = 1;
  EXPECT_THAT(LineChartSvg(chart), HasSubstr("points=\"74.0,162.0 274.0,97.0\""));
}

TEST(LineChartTest, SaysHowManyLinesItLeavesOut) {
  LineChart chart;
  for (size_t i = 0; i < kLineStyles + 2; ++i) {
    chart.series.push_back({"line " + std::to_string(i), {0, 1}, {1, 2}, {}});
  }
  EXPECT_THAT(LineChartSvg(chart), HasSubstr(">line 19<"));
  EXPECT_THAT(LineChartSvg(chart), HasSubstr(">2 more not drawn<"));
  EXPECT_THAT(LineChartCsv(chart), HasSubstr("\nline 21,1,2,,\n"));
}

TEST(LineChartTest, DrawsNothingOfNothing) {
  EXPECT_THAT(LineChartSvg({"", "", {}}), HasSubstr("</svg>\n"));
}

TEST(TicksTest, AreRound) {
  EXPECT_THAT(Ticks(0, 10, 5), ElementsAre(0, 2, 4, 6, 8, 10));
  EXPECT_THAT(Ticks(0, 4, 5), ElementsAre(0, 1, 2, 3, 4));
  EXPECT_THAT(Ticks(-30, 70, 5), ElementsAre(-20, 0, 20, 40, 60));
}

}  // namespace
}  // namespace starling

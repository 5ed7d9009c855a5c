#include "data/formats/table_columns.h"

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "core/buffer.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

absl::StatusOr<NumberTable::Columns> Read(const std::string& text, const std::string& selection,
                                          DType type = DType::kF32) {
  const auto table = NumberTable::Read("t.csv", text);
  if (!table.ok()) return table.status();
  return table->Take(selection, type);
}

std::string Error(const std::string& text, const std::string& selection) {
  return std::string(Read(text, selection).status().message());
}

void Expect(const std::string& text, const std::string& selection,
            const std::vector<int64_t>& shape, const std::vector<float>& expected) {
  const auto columns = Read(text, selection);
  ASSERT_TRUE(columns.ok()) << columns.status();
  EXPECT_EQ(columns->shape, shape);
  const auto values = columns->values.buffer().as<float>();
  EXPECT_EQ(std::vector<float>(values.begin(), values.end()), expected);
}

TEST(TableColumnsTest, ColumnsAreSelectedByName) {
  const std::string text = ",age,height,name,label\n0,31,1.8,Ann,1\n1,5,0.9,Bo,0\n";
  Expect(text, "label", {2}, {1, 0});
  Expect(text, "height,age", {2, 2}, {1.8f, 31, 0.9f, 5});
  Expect(text, "age..height,label", {2, 3}, {31, 1.8f, 1, 5, 0.9f, 0});
  Expect("a;b\n0,5;2\n", "a..b", {1, 2}, {0.5, 2});
}

TEST(TableColumnsTest, LongNumbersNeedF64) {
  const auto columns = Read("user,age\n123456789,5\n", "user", DType::kF64);
  ASSERT_TRUE(columns.ok()) << columns.status();
  EXPECT_THAT(columns->values.buffer().as<double>(), ElementsAre(123456789));
}

TEST(TableColumnsTest, ColumnsWithoutNamesAreCounted) {
  Expect("5,6,7\n8,9,10\n", "0..1", {2, 2}, {5, 6, 8, 9});
  Expect("5\n8\n", "0", {2}, {5, 8});
  EXPECT_EQ(Error("0,1\n5,6\n", "0"),
            "t.csv:1: 0,1 may be an example or the columns' names; give them names, such as x0");
}

TEST(TableColumnsTest, SaysWhatIsWrong) {
  EXPECT_EQ(Error("", "a"), "t.csv is empty");
  EXPECT_EQ(Error("a,b\n", ""),
            "t.csv needs the name of a column behind it, as FILE:COLUMN; it has a, b");
  EXPECT_EQ(Error("a,b\n", "c"), "t.csv has no column \"c\"; it has a, b");
  EXPECT_EQ(Error("a,a\n", "a"), "t.csv has more than one column \"a\"; it has a, a");
  EXPECT_EQ(Error("a,b\n", "b..a"), "t.csv has column a before b");
  EXPECT_EQ(Error("a,b\n1,2\n3\n", "a"), "t.csv:3: there are 1 cells, but 2 columns");
  EXPECT_EQ(Error("a,b\n1,\n", "b"), "t.csv:2: column \"b\" is empty");
  EXPECT_EQ(Error("a,b\n1,cat\n", "b"),
            "t.csv:2: column \"b\" is \"cat\", which is no number such as 1234.5");
  EXPECT_THAT(Error("price;size\n2;1\n1.234;12,5\n", "price"),
              HasSubstr("t.csv:3: column \"price\" is \"1.234\", which may mean 1.234 or 1234"));
  EXPECT_EQ(Error("\xff\xfe"
                  "a",
                  "a"),
            "t.csv: it is a table in UTF-16; save it as UTF-8");
}

TEST(TableColumnsTest, NamesMayBeSpelledLoosely) {
  Expect("# Age,Mass\n1,2\n", "age, mass", {1, 2}, {1, 2});
  Expect("Wing Span,b\n1,2\n", "wing_span", {1}, {1});
  Expect("a,A\n1,2\n", "A", {1}, {2});
  Expect("\"mass, kg\",b\n1,2\n", "mass, kg", {1}, {1});
  Expect("a,b\nTrue,1\nFALSE,2\n", "a", {2}, {1, 0});
}

TEST(TableColumnsTest, AFirstRowLikeTheOthersIsAnExample) {
  Expect("5,1,cat\n6,2,dog\n7,3,cat\n", "0..1", {3, 2}, {5, 1, 6, 2, 7, 3});
  Expect("5,,7\n8,9,10\n", "2", {2}, {7, 10});
  Expect("NaN,7,0\n8,9,10\n", "1", {2}, {7, 9});
  Expect("id,1,2\nx,3,4\n", "2", {1}, {4});
  EXPECT_THAT(Error("5,6,cat\n7,8,dog\n", "1"),
              HasSubstr("line 1 was taken for the columns' names, since \"cat\" is no"));
}

TEST(TableColumnsTest, ATitleMayStandAboveATableWithoutHeader) {
  for (const char* text : {
           "Birds\n5,6,7\n8,9,10\n",
           "\ufeffBirds of the north\r\n\r\n5,6,7\r\n8,9,10\r\n",
           "Birds, 2024\r5,6,7\r8,9,10",
           "Birds, north, south, east and west\n5,6,7\n8,9,10\n",
           "Birds,,\n,,\n5,6,7\n8,9,10\n",
           "Birds,,\n\"Counted in May,\nand June\",,\n5,6,7\n8,9,10\n",
           "# saved today\nBirds\n=====\n5\t6\t7\n8\t9\t10\n",
           "sep=;\nBirds\n5,0;6;7\n8;9;10\n",
           "Birds\n5 6 7\n8 9 10\n",
           "Birds of the north\n5 6 7\n8 9 10\n",
       }) {
    SCOPED_TRACE(text);
    Expect(text, "0..2", {2, 3}, {5, 6, 7, 8, 9, 10});
  }
  Expect("Birds\n5\n8\n", "0", {2}, {5, 8});
  Expect("mass,,\n5,6,7\n8,9,10\n", "mass", {2}, {5, 8});
  const std::string text = "Birds\ncrow,1\nowl,2\ncrow,x\n";
  const NumberTable table = NumberTable::Read("t.csv", text).value();
  EXPECT_THAT(table.Words("0").value(), ElementsAre("crow", "owl", "crow"));
  EXPECT_THAT(table.notes(),
              ElementsAre("t.csv:1: this line is taken for a title, and gives no example"));
  EXPECT_THAT(Error(text, "1"), HasSubstr("t.csv:4: column \"1\" is \"x\""));
}

TEST(TableColumnsTest, ADamagedExampleOrHeaderIsNoTitle) {
  for (const char* first : {"5,6", "5,oops", "NA,6", "5;6;7", "5 6 7", "2024"}) {
    EXPECT_THAT(Error(first + std::string("\n5,6,7\n8,9,10\n"), "0"),
                HasSubstr("t.csv:2: there are 3 cells"))
        << first;
  }
  EXPECT_THAT(Error("owl,6\ncrow,6,7\ncrow,9,10\n", "1"), HasSubstr("there are 3 cells"));
  EXPECT_EQ(Error("crow,,\ncrow,6,7\nowl,9,10\n", "1"), "t.csv:1: column \"1\" is empty");
  EXPECT_THAT(Error("owl\ncrow\ncrow\n", "0"), HasSubstr("line 1 was taken for the columns'"));
  EXPECT_THAT(Error("a,b,c\n5,6,7\n8,9,10\n", "1"), HasSubstr("has no column \"1\""));
  EXPECT_EQ(
      Error("a,b\n5,6,7\n8,9,10\n", "a"),
      "t.csv has no column \"a\"; it has 0, 1, 2 (line 1 was taken for a title, since it does "
      "not name every column)");
}

TEST(TableColumnsTest, GivesTheWordsOfAColumn) {
  const auto words = [](const std::string& text) {
    return NumberTable::Read("t.csv", text)->Words("b");
  };
  EXPECT_THAT(*words("a,b\n1,cat\n2,dog\n"), ElementsAre("cat", "dog"));
  EXPECT_THAT(*words("a,b\n1,0\n2,1\n3,oops\n"), ElementsAre());
  EXPECT_EQ(words("a,b\n1,cat\n2,NA\n").status().message(),
            "t.csv:3: column \"b\" is \"NA\", which stands for a missing value");
}

TEST(TableColumnsTest, FindsARowOfTotals) {
  const auto row = [](const char* text) { return NumberTable::Read("t.csv", text)->totals_row(); };
  EXPECT_EQ(row("a,b\n1,0\n2,1\n3,1\n4,1\n10,3\n"), "t.csv:6");
  EXPECT_EQ(row("a,b\n1,0\n2,1\n3,1\n4,1\n10,1\n"), "");
}

TEST(TableColumnsTest, NotesLinesThatAreNoExamples) {
  const auto notes = [](const char* text) { return NumberTable::Read("t.csv", text)->notes(); };
  EXPECT_THAT(notes("a,b\n1,0\n2,1\n3,1\n4,1\n\n"), ElementsAre());
  EXPECT_THAT(notes("ann,2,1\nbob,1,1\n"), ElementsAre(HasSubstr("t.csv:1: this line is taken")));
  EXPECT_THAT(notes(",0,1\n0,5,6\n"), ElementsAre());
  EXPECT_THAT(notes("a\n1\n\"\"\n2\n"), ElementsAre(HasSubstr("t.csv:3: this line is empty")));
  EXPECT_THAT(notes("a,b\n0,x\n1,\"odd\n2,x\n3,5\"\n"), ElementsAre(HasSubstr("lines 3 to 5")));
}

}  // namespace
}  // namespace starling

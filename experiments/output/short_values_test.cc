#include "experiments/output/short_values.h"

#include <string>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::ElementsAre;

std::string Alone(const std::string& value) { return ShortValues({value})[0]; }

TEST(ShortValuesTest, PlainValuesStay) {
  for (const char* value : {"", "0.1", "-1e-3", "ring", "[3, 3]", "1/3", "Damped(1/3)", "a#b"}) {
    EXPECT_EQ(Alone(value), value);
  }
}

TEST(ShortValuesTest, FilesLoseTheirFolders) {
  EXPECT_EQ(Alone("/home/ann/graphs/ring.gml"), "ring.gml");
  EXPECT_EQ(Alone(R"("/home/ann/my data (old)/caf\303\251.csv:a,b")"), "café.csv:a,b");
  EXPECT_EQ(Alone("/home/o'neil/images/"), "images");
  EXPECT_EQ(Alone("ann/data/x.npy"), "x.npy");
  EXPECT_EQ(Alone("data (old)/ann/set (1)"), "set (1)");
  EXPECT_EQ(Alone("/home/ann"), "~");
  EXPECT_EQ(Alone(R"(["/home/ann/a.txt", '~ann/b.txt'])"), "[a.txt, b.txt]");
  EXPECT_EQ(Alone("Net(1/2, weights='/home/ann/w.pt')"), "Net(1/2, weights='w.pt')");
  EXPECT_EQ(Alone(R"({ name: "from_file" config { file: "/home/ann/g.gml" } })"),
            "from_file(file=g.gml)");
  EXPECT_EQ(Alone("{ file: '/home/ann/g.gml"), "g.gml");
  EXPECT_EQ(Alone(std::string(100000, '[') + "/home/ann/g.gml"), "g.gml");
}

TEST(ShortValuesTest, PythonIsNamedByItsCall) {
  EXPECT_EQ(Alone(R"x({ name: "python" config: { file: "/a/mine.py" make: "Damped(0.5)" } })x"),
            "Damped(0.5)");
  EXPECT_EQ(Alone("{name: 'python' config {[type.googleapis.com/starling.PythonModelConfig] "
                  "{file: '/a/b.py', net: 'Net(8)'; loss: 'hinge'}}}"),
            "Net(8) (loss=hinge)");
  EXPECT_EQ(Alone("{ compressor { name: 'python' config { file: '/a/b.py' make: 'Top(3)' } } }"),
            "compressor=Top(3)");
}

TEST(ShortValuesTest, OnlyOptionsThatDifferAreShown) {
  EXPECT_THAT(ShortValues({"{name: 'sgd' config {lr: 0.1 momentum: 0.9}}",
                           "{name: 'sgd' config {lr: 0.1 momentum: 0}}", "{name: 'adam'}",
                           "{name: 'muon' config {lr: 0.1 momentum: 0.95 weight_decay: 0.01}}"}),
              ElementsAre("sgd(momentum=0.9)", "sgd(momentum=0)", "adam", "muon"));
}

TEST(ShortValuesTest, DifferentValuesStayDifferent) {
  EXPECT_THAT(ShortValues({"/z/x.csv", "/a/x.csv", "/z/x.csv", "/a/y.csv", "/a/x.csv (1)"}),
              ElementsAre("x.csv (2)", "x.csv (3)", "x.csv (2)", "y.csv", "x.csv (1)"));
}

TEST(ShortNamesTest, OnlyPathsChange) {
  EXPECT_THAT(ShortNames({"ring w/o momentum", "a / b", "lr/2.5", "methods/diloco",
                          "on /home/ann/my data/x.csv", "file=ann/y.csv", "Mine('/home/ann/z')"}),
              ElementsAre("ring w/o momentum", "a / b", "lr/2.5", "methods/diloco", "on x.csv",
                          "file=y.csv", "Mine('z')"));
}

}  // namespace
}  // namespace starling

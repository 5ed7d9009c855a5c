#include "python/native/declare_plugin.h"

#include <memory>
#include <string>

#include "core/config/test_config.pb.h"
#include "core/part_loader.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

struct Gadget {
  static constexpr char kKind[] = "gadget";
  struct Context {
    int size = 0;
  };
  static absl::StatusOr<std::unique_ptr<Gadget>> Create(const testing::EmptyConfig& /*config*/,
                                                        const Context& context) {
    return std::make_unique<Gadget>(Gadget{context.size});
  }
  int size = 0;
};

int gadget_loads = 0;

const char* LoadGadgets(const char* part, bool /*may_build*/) {
  ++gadget_loads;
  const std::string name = part;
  if (name == "working") RegisterPlugin<Gadget, Gadget, testing::EmptyConfig>({name, "real"});
  return name == "offline" ? "there is no network" : nullptr;
}

// Declares a gadget that has the name of its part, and returns a reference to it.
PluginRef DeclaredGadget(const char* part) {
  SetPartLoader({LoadGadgets, nullptr});
  gadget_loads = 0;
  DeclarePlugin<Gadget>(part, testing::EmptyConfig::default_instance(), {part, "declared"});
  PluginRef ref;
  ref.set_name(part);
  return ref;
}

TEST(DeclarePluginTest, IsListedWithoutItsPartAndLoadsItOnce) {
  const PluginRef ref = DeclaredGadget("working");
  const PluginInfo* const listed = PluginTable::Global().Find("gadget", "working");
  ASSERT_NE(listed, nullptr);
  EXPECT_EQ(gadget_loads, 0);
  for (const int size : {3, 4}) {
    const auto made = Registry<Gadget>::Global().Create(ref, {size});
    ASSERT_TRUE(made.ok()) << made.status();
    EXPECT_EQ((*made)->size, size);
  }
  EXPECT_EQ(gadget_loads, 1);
  EXPECT_EQ(PluginTable::Global().Find("gadget", "working"), listed);
}

TEST(DeclarePluginTest, PassesOnWhyThePartIsMissing) {
  const auto made = Registry<Gadget>::Global().Create(DeclaredGadget("offline"), {});
  EXPECT_EQ(made.status(), absl::FailedPreconditionError("there is no network"));
}

TEST(DeclarePluginTest, APartWithoutThePluginIsAnError) {
  const auto made = Registry<Gadget>::Global().Create(DeclaredGadget("empty"), {});
  EXPECT_EQ(made.status(), absl::InternalError("the part empty has not registered \"empty\""));
}

}  // namespace
}  // namespace starling

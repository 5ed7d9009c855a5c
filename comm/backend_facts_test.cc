#include "comm/backend_facts.h"

#include <memory>
#include <string>

#include "core/plugin_table.h"
#include "google/protobuf/text_format.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

PluginRef Named(const std::string& name) {
  PluginRef ref;
  ref.set_name(name);
  return ref;
}

TEST(BackendFactsTest, ABackendOfAUserDeclaresItsOwn) {
  EXPECT_FALSE(BackendFactsOf(Named("carrier_pigeon")).fault_tolerant);
  BackendFacts facts;
  facts.fault_tolerant = true;
  EXPECT_TRUE(DeclareBackend("carrier_pigeon", facts));
  EXPECT_TRUE(BackendFactsOf(Named("carrier_pigeon")).fault_tolerant);
}

TEST(BackendFactsTest, FactsFollowTheConfig) {
  PluginRef threads = Named("threads");
  EXPECT_FALSE(BackendFactsOf(threads).on_gpu);
  const PluginInfo* info = PluginTable::Global().Find("backend", "threads");
  const std::unique_ptr<google::protobuf::Message> config(info->default_config->New());
  ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString("device: 'cuda:1'", config.get()));
  threads.mutable_config()->PackFrom(*config);
  EXPECT_TRUE(BackendFactsOf(threads).on_gpu);
}

}  // namespace
}  // namespace starling

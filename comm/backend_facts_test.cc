#include "comm/backend_facts.h"

#include "comm/backends/threads/threads.pb.h"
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
  ThreadsConfig config;
  config.set_device("cuda:1");
  threads.mutable_config()->PackFrom(config);
  EXPECT_TRUE(BackendFactsOf(threads).on_gpu);
}

}  // namespace
}  // namespace starling

#include "comm/transport/flow_control.h"

#include <memory>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

// 100 bytes for worker 1.
FlowControl::Message MessageOf(int bucket) {
  const std::vector<Send> sends = {{1, {1, 0, bucket, 0}, {nullptr, 100, DType::kByte}}};
  return {std::make_shared<Exchanging>(0, sends, std::vector<Receive>(), ExchangeOptions()), 0};
}

// Returns the buckets that go out once `worker` is ready for `bucket`.
std::vector<int> Released(FlowControl* flow, int bucket, int worker = 1) {
  std::vector<int> buckets;
  for (const auto& message : flow->Ready(worker, {1, 0, bucket, 0})) {
    buckets.push_back(message.send().key.bucket);
  }
  return buckets;
}

TEST(FlowControlTest, StaysOneAllowanceAheadOfTheReceiver) {
  FlowControl flow(150);
  for (int bucket = 0; bucket < 5; ++bucket) EXPECT_EQ(flow.Admit(MessageOf(bucket)), bucket < 2);
  EXPECT_THAT(Released(&flow, 0), ElementsAre(2));
  EXPECT_THAT(Released(&flow, 4, /*worker=*/2), IsEmpty());
  EXPECT_THAT(Released(&flow, 4), ElementsAre(4));
  EXPECT_THAT(Released(&flow, 1), ElementsAre(3));
}

TEST(FlowControlTest, ANoticeAdmitsOneMessage) {
  FlowControl flow(0);
  EXPECT_THAT(Released(&flow, 7), IsEmpty());
  EXPECT_TRUE(flow.Admit(MessageOf(7)));
  EXPECT_FALSE(flow.Admit(MessageOf(7)));
}

TEST(FlowControlTest, AKeyMayBeUsedAgainBeforeItsNoticeHasCome) {
  FlowControl flow(1);
  EXPECT_TRUE(flow.Admit(MessageOf(0)));
  EXPECT_FALSE(flow.Admit(MessageOf(0)));
  EXPECT_THAT(Released(&flow, 0), ElementsAre(0));
  EXPECT_THAT(Released(&flow, 0), IsEmpty());
  EXPECT_TRUE(flow.Admit(MessageOf(1)));
}

TEST(FlowControlTest, ADroppedMessageIsNeverSent) {
  FlowControl flow(0);
  const FlowControl::Message message = MessageOf(0);
  EXPECT_FALSE(flow.Admit(message));
  EXPECT_EQ(flow.Drop(*message.exchange), 1);
  EXPECT_THAT(Released(&flow, 0), IsEmpty());
}

}  // namespace
}  // namespace starling

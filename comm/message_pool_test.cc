#include "comm/message_pool.h"

#include <memory>

#include "gtest/gtest.h"

namespace starling {
namespace {

TEST(MessagePoolTest, ReusesABufferAfterItsLastReaderAndWithinItsKind) {
  MessagePool pool;
  auto sender = pool.Take(/*kind=*/1, 32, DType::kF32);
  auto reader = sender;
  const void* const memory = sender->buffer().data;
  sender = nullptr;
  const auto second = pool.Take(1, 32, DType::kF32);
  EXPECT_NE(second->buffer().data, memory);
  reader = nullptr;
  EXPECT_NE(pool.Take(2, 32, DType::kF32)->buffer().data, memory);
  EXPECT_EQ(pool.Take(1, 32, DType::kF32)->buffer().data, memory);
  EXPECT_EQ(pool.bytes(), 3 * 32 * 4);
}

TEST(MessagePoolTest, BuffersOutliveThePool) {
  const auto buffer = MessagePool().Take(1, 32, DType::kF32);
  EXPECT_EQ(buffer->buffer().as<float>()[31], 0);
}

}  // namespace
}  // namespace starling

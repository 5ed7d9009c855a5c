// An array for numbers whose count is known only when their file has been read.
#ifndef DATA_FORMATS_GROWING_ARRAY_H_
#define DATA_FORMATS_GROWING_ARRAY_H_

#include <cstddef>
#include <cstdlib>
#include <new>
#include <type_traits>

namespace starling {

// A std::vector that grows holds its elements twice while it copies them. This array grows by
// realloc, which moves the pages of a large block.
template <typename T>
class GrowingArray {
  static_assert(std::is_trivially_copyable_v<T>);

 public:
  using value_type = T;

  GrowingArray() = default;
  ~GrowingArray() { std::free(data_); }
  GrowingArray(const GrowingArray&) = delete;
  GrowingArray& operator=(const GrowingArray&) = delete;

  void push_back(T value) {
    if (size_ == capacity_) Grow();
    data_[size_++] = value;
  }

  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }
  T* data() { return data_; }
  T* begin() { return data_; }
  T* end() { return data_ + size_; }
  const T& operator[](size_t i) const { return data_[i]; }

 private:
  void Grow() {
    constexpr size_t kLeastGrowth = 1024;
    const size_t capacity = capacity_ + capacity_ / 4 + kLeastGrowth;
    void* const grown = std::realloc(data_, capacity * sizeof(T));
    if (grown == nullptr) throw std::bad_alloc();  // see core/memory/exhaustion.h
    data_ = static_cast<T*>(grown);
    capacity_ = capacity;
  }

  T* data_ = nullptr;
  size_t size_ = 0;
  size_t capacity_ = 0;
};

}  // namespace starling

#endif  // DATA_FORMATS_GROWING_ARRAY_H_

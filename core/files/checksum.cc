#include "core/files/checksum.h"

#include <array>
#include <cstring>

#if defined(__x86_64__)
#include <immintrin.h>
#endif

namespace starling {
namespace {

constexpr uint64_t kReflectedPolynomial = 0xc96c5795d7870f42;

// kTables[k][b] is the remainder of byte b followed by k bytes of zeros. With eight tables, eight
// bytes are done at a time.
using Tables = std::array<std::array<uint64_t, 256>, 8>;

constexpr Tables MakeTables() {
  Tables tables{};
  for (uint64_t byte = 0; byte < 256; ++byte) {
    uint64_t remainder = byte;
    for (int bit = 0; bit < 8; ++bit) {
      remainder = (remainder >> 1) ^ ((remainder & 1) ? kReflectedPolynomial : 0);
    }
    tables[0][byte] = remainder;
  }
  for (int k = 1; k < 8; ++k) {
    for (int byte = 0; byte < 256; ++byte) {
      const uint64_t before = tables[k - 1][byte];
      tables[k][byte] = (before >> 8) ^ tables[0][before & 0xff];
    }
  }
  return tables;
}

constexpr Tables kTables = MakeTables();

uint64_t AddByTables(uint64_t remainder, absl::string_view bytes) {
  const char* next = bytes.data();
  const char* const end = next + bytes.size();
  for (; end - next >= 8; next += 8) {
    uint64_t word;
    std::memcpy(&word, next, sizeof(word));  // little-endian, as every machine we build for
    word ^= remainder;
    remainder = 0;
    for (int k = 0; k < 8; ++k) remainder ^= kTables[7 - k][(word >> (8 * k)) & 0xff];
  }
  for (; next != end; ++next) {
    remainder = (remainder >> 8) ^ kTables[0][(remainder ^ static_cast<uint8_t>(*next)) & 0xff];
  }
  return remainder;
}

#if defined(__x86_64__)
// Returns x^n modulo the polynomial.
constexpr int64_t PowerOfX(int n) {
  uint64_t power = uint64_t{1} << 63;
  for (; n > 0; --n) power = (power >> 1) ^ ((power & 1) ? kReflectedPolynomial : 0);
  return static_cast<int64_t>(power);
}

// Folds whole blocks of 64 bytes into one block with the same remainder, by carry-less products.
__attribute__((target("pclmul"))) uint64_t AddByFolding(uint64_t remainder,
                                                        absl::string_view blocks) {
  // A product of reflected numbers comes out multiplied by x.
  constexpr int64_t kForLowHalf = PowerOfX(512 + 63), kForHighHalf = PowerOfX(512 - 1);
  const __m128i factors = _mm_set_epi64x(kForHighHalf, kForLowHalf);
  __m128i sums[4], next[4];
  std::memcpy(sums, blocks.data(), sizeof(sums));
  sums[0] ^= _mm_set_epi64x(0, static_cast<int64_t>(remainder));
  for (size_t at = sizeof(sums); at < blocks.size(); at += sizeof(next)) {
    std::memcpy(next, blocks.data() + at, sizeof(next));
    for (int k = 0; k < 4; ++k) {
      sums[k] = _mm_clmulepi64_si128(sums[k], factors, 0x00) ^
                _mm_clmulepi64_si128(sums[k], factors, 0x11) ^ next[k];
    }
  }
  char last[sizeof(sums)];
  std::memcpy(last, sums, sizeof(last));
  return AddByTables(0, absl::string_view(last, sizeof(last)));
}
#endif

}  // namespace

void Crc64::Add(absl::string_view bytes) {
#if defined(__x86_64__)
  if (bytes.size() >= 128 && __builtin_cpu_supports("pclmul")) {
    const size_t whole = bytes.size() / 64 * 64;
    remainder_ = AddByFolding(remainder_, bytes.substr(0, whole));
    bytes.remove_prefix(whole);
  }
#endif
  remainder_ = AddByTables(remainder_, bytes);
}

}  // namespace starling

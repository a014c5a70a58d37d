// Replaces RocksDB's util/crc32c.cc (see `cxx`): the same checksum, with the CPU's instruction if it has one.
//
// RocksDB computes it over every value of 4 KiB or more that it writes or reads. By itself it uses the instruction
// only if compiler flags promise it.

#include <cstring>

// First, so that the header's inline functions call our Extend.
#include "util/crc32c.h"

#define Extend ExtendWithTables
#include "util/crc32c.cc"
#undef Extend

#if defined(__x86_64__)
#include <cpuid.h>
#elif defined(__aarch64__)
#include <sys/auxv.h>
#else
#error "this file supports amd64 and arm64"
#endif

namespace ROCKSDB_NAMESPACE::crc32c {
namespace {

// Assembly needs no compiler flag, and is the same for GCC and clang. `volatile` keeps it below the check of the CPU.
#if defined(__x86_64__)
bool HasInstruction() {
  unsigned eax, ebx, ecx, edx;
  return __get_cpuid(1, &eax, &ebx, &ecx, &edx) && (ecx & bit_SSE4_2);
}
void AddWord(uint64_t& crc, uint64_t word) { asm volatile("crc32q %1, %0" : "+r"(crc) : "r"(word)); }
void AddByte(uint64_t& crc, uint8_t byte) { asm volatile("crc32b %1, %k0" : "+r"(crc) : "r"(byte)); }
#else
bool HasInstruction() { return getauxval(AT_HWCAP) & HWCAP_CRC32; }
void AddWord(uint64_t& crc, uint64_t word) {
  asm volatile(".arch_extension crc\ncrc32cx %w0, %w0, %x1" : "+r"(crc) : "r"(word));
}
void AddByte(uint64_t& crc, uint8_t byte) {
  asm volatile(".arch_extension crc\ncrc32cb %w0, %w0, %w1" : "+r"(crc) : "r"(byte));
}
#endif

// Not inlined, because the stage `arm64` allows optional instructions by the name of their function.
__attribute__((noinline)) uint32_t ExtendWithInstruction(uint32_t initial, const char* data, size_t size) {
  uint64_t crc = ~initial, word;
  for (; size >= sizeof word; data += sizeof word, size -= sizeof word) {
    std::memcpy(&word, data, sizeof word);
    AddWord(crc, word);
  }
  for (; size > 0; data++, size--) AddByte(crc, *data);
  return ~static_cast<uint32_t>(crc);
}

}  // namespace

uint32_t Extend(uint32_t initial, const char* data, size_t size) {
  static const bool has_instruction = HasInstruction();
  return has_instruction ? ExtendWithInstruction(initial, data, size) : ExtendWithTables(initial, data, size);
}

}  // namespace ROCKSDB_NAMESPACE::crc32c

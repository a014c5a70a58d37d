// A preloaded library that counts a program's allocations and their bytes, in the file that ALLOCATIONS_FILE names.
// It needs glibc, and nothing of the program, so it also works with released versions.
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

void *__libc_malloc(size_t size);
void *__libc_calloc(size_t count, size_t size);
void *__libc_realloc(void *old, size_t size);

static struct {
    _Atomic uint64_t calls;
    _Atomic uint64_t bytes;
} *counters;

__attribute__((constructor)) static void open_counters(void) {
    int file = open(getenv("ALLOCATIONS_FILE"), O_RDWR);
    void *mapped = mmap(NULL, sizeof *counters, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) abort();
    close(file);
    counters = mapped;
}

static void note(size_t size) {
    if (!counters) return;
    counters->calls += 1;
    counters->bytes += size;
}

void *malloc(size_t size) {
    note(size);
    return __libc_malloc(size);
}

void *calloc(size_t count, size_t size) {
    note(count * size);
    return __libc_calloc(count, size);
}

void *realloc(void *old, size_t size) {
    note(size);
    return __libc_realloc(old, size);
}

/* Skips every call that waits for the disk, to fill a data directory quickly. Loaded with LD_PRELOAD. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <unistd.h>

int fsync(int fd) {
    return 0;
}

int fdatasync(int fd) {
    return 0;
}

int sync_file_range(int fd, off64_t offset, off64_t bytes, unsigned int flags) {
    return 0;
}

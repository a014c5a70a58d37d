/* Makes a disk fail to return what it has stored: each read in the first half of a table below the directory FAILING_READS ends in an
 * input/output error, as on a card that rots. Loaded with LD_PRELOAD. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static int fails(int fd, off64_t offset) {
    const char *below = getenv("FAILING_READS");
    char link[64], path[4096];
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t length = readlink(link, path, sizeof path - 1);
    if (below == NULL || length < 4) {
        return 0;
    }
    path[length] = '\0';
    if (strncmp(path, below, strlen(below)) != 0 || strcmp(path + length - 4, ".sst") != 0) {
        return 0;
    }
    struct stat64 status;
    return fstat64(fd, &status) == 0 && offset < status.st_size / 2;
}

ssize_t pread64(int fd, void *buffer, size_t bytes, off64_t offset) {
    ssize_t (*real)(int, void *, size_t, off64_t) = (ssize_t(*)(int, void *, size_t, off64_t))dlsym(RTLD_NEXT, "pread64");
    if (fails(fd, offset)) {
        errno = EIO;
        return -1;
    }
    return real(fd, buffer, bytes, offset);
}

ssize_t pread(int fd, void *buffer, size_t bytes, off_t offset) {
    return pread64(fd, buffer, bytes, offset);
}

/* Makes a part of a disk hang: while the file HUNG_SYNC_WHILE exists, no sync returns for a file whose path contains
 * HUNG_SYNC_PATH. Loaded with LD_PRELOAD. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define POLL_US 10000

static void hang(int fd) {
    const char *flag = getenv("HUNG_SYNC_WHILE");
    const char *part = getenv("HUNG_SYNC_PATH");
    char link[32];
    char path[PATH_MAX] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (flag == NULL || part == NULL || readlink(link, path, sizeof path - 1) < 0 || strstr(path, part) == NULL) {
        return;
    }
    while (access(flag, F_OK) == 0) {
        usleep(POLL_US);
    }
}

int fsync(int fd) {
    int (*real)(int) = (int (*)(int))dlsym(RTLD_NEXT, "fsync");
    hang(fd);
    return real(fd);
}

int fdatasync(int fd) {
    int (*real)(int) = (int (*)(int))dlsym(RTLD_NEXT, "fdatasync");
    hang(fd);
    return real(fd);
}

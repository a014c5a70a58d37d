/* Makes the files whose paths begin with SHARE_PATH behave as on a network share. Loaded with LD_PRELOAD. SHARE_FAULT is one of:
 *
 *   full        Writes succeed, but the next close loses their bytes, and fails with ENOSPC. As on sshfs, later closes succeed.
 *   slow-close  Closing a written file aborts the process if that would hold up the async runtime.
 *   one-close   The first close of a written file finishes it, and later writes fail, as on a mount of rclone.
 *   no-modes    chmod is refused.
 *   bad-sector  Reads end in the middle of each file, without an error.
 *   equal-names A listing drops the "~" at the end of a name, so that it can show one name twice. */
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/stat.h>
#include <unistd.h>

#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

/* Whether this thread has waited for sockets, as only the workers of the runtime do. */
static __thread int is_worker;

/* Whether a written file has been closed. */
static int is_finished;

static int has_fault(int fd, const char *fault) {
    const char *share = getenv("SHARE_PATH"), *chosen = getenv("SHARE_FAULT");
    if (share == NULL || chosen == NULL || strcmp(chosen, fault) != 0) {
        return 0;
    }
    char link[64], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof path - 1) > 0 && strncmp(path, share, strlen(share)) == 0;
}

static off_t size_of(int fd) {
    struct stat status;
    return fstat(fd, &status) == 0 ? status.st_size : 0;
}

static int is_written(int fd) {
    return (fcntl(fd, F_GETFL) & O_ACCMODE) != O_RDONLY && size_of(fd) > 0;
}

int epoll_wait(int fd, struct epoll_event *events, int count, int timeout) {
    is_worker = 1;
    return REAL(epoll_wait)(fd, events, count, timeout);
}

int close(int fd) {
    if (has_fault(fd, "slow-close") && is_written(fd) && (is_worker || gettid() == getpid())) {
        fputs("a thread of the runtime waits for a close\n", stderr);
        abort();
    }
    if (has_fault(fd, "full") && is_written(fd) && ftruncate(fd, 0) == 0) {
        REAL(close)(fd);
        errno = ENOSPC;
        return -1;
    }
    if (has_fault(fd, "one-close") && is_written(fd)) {
        is_finished = 1;
    }
    return REAL(close)(fd);
}

ssize_t write(int fd, const void *buffer, size_t bytes) {
    if (is_finished && has_fault(fd, "one-close")) {
        errno = EPERM;
        return -1;
    }
    return REAL(write)(fd, buffer, bytes);
}

int fchmod(int fd, mode_t mode) {
    if (has_fault(fd, "no-modes")) {
        errno = EOPNOTSUPP;
        return -1;
    }
    return REAL(fchmod)(fd, mode);
}

ssize_t read(int fd, void *buffer, size_t bytes) {
    if (has_fault(fd, "bad-sector")) {
        off_t readable = size_of(fd) / 2 - lseek(fd, 0, SEEK_CUR);
        if (readable < (off_t)bytes) {
            bytes = readable > 0 ? readable : 0;
        }
    }
    return REAL(read)(fd, buffer, bytes);
}

struct dirent64 *readdir64(DIR *dir) {
    struct dirent64 *entry = REAL(readdir64)(dir);
    if (entry != NULL && has_fault(dirfd(dir), "equal-names")) {
        char *last = entry->d_name + strlen(entry->d_name) - 1;
        if (*last == '~') {
            *last = '\0';
        }
    }
    return entry;
}

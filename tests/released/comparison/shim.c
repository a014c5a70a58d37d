/* Keeps this machine's clock and disk out of the results. The clock counts as synchronized unless the file
 * UNSYNCHRONIZED_WHEN exists, and no sync waits for the disk, so a busy one raises no alert.
 * Loaded with LD_PRELOAD. */
#include <stdlib.h>
#include <string.h>
#include <sys/timex.h>
#include <unistd.h>

int adjtimex(struct timex *clock) {
    const char *when = getenv("UNSYNCHRONIZED_WHEN");
    memset(clock, 0, sizeof *clock);
    if (when == NULL || access(when, F_OK) != 0) {
        return TIME_OK;
    }
    clock->status = STA_UNSYNC;
    clock->maxerror = 16000000;
    return TIME_ERROR;
}

int fsync(int fd) {
    return 0;
}

int fdatasync(int fd) {
    return fsync(fd);
}

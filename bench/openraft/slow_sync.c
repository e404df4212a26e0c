// With LD_PRELOAD, each fdatasync of a program takes 2 ms longer, as on a disk behind a network.

#define _GNU_SOURCE
#include <errno.h>
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int file) {
    int result = syscall(SYS_fdatasync, file);
    int error = errno;
    usleep(2000);
    errno = error;
    return result;
}

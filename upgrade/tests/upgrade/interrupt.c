// Preloaded into the command. It counts the calls of all threads that change or sync files, and kills
// the process before call number $KILL_AT.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>

static atomic_long calls;

// All these functions take at most six integers or pointers, so one signature serves them all.
#define COUNTED_IF(name, condition)                                                     \
    long counted_##name(long a, long b, long c, long d, long e, long f) __asm__(#name); \
    long counted_##name(long a, long b, long c, long d, long e, long f) {               \
        if ((condition) && ++calls == atol(getenv("KILL_AT"))) raise(SIGKILL);          \
        long (*real)(long, long, long, long, long, long) = dlsym(RTLD_NEXT, #name);     \
        return real(a, b, c, d, e, f);                                                  \
    }
#define COUNTED(name) COUNTED_IF(name, 1)

COUNTED_IF(open64, b & (O_CREAT | O_TRUNC))
COUNTED(write)
COUNTED(pwrite64)
COUNTED(copy_file_range)
COUNTED(ftruncate64)
COUNTED(fsync)
COUNTED(fdatasync)
COUNTED(mkdir)
COUNTED(rename)
COUNTED(unlink)
COUNTED(unlinkat)

// A preloaded library that gives one process a wrong clock or a low thread limit. A test cannot set the machine's
// clock, and RLIMIT_NPROC counts all processes of the user and does not apply to root.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

// The wall clock is ten minutes ahead while the file that CLOCK_AHEAD_FILE names exists.
int clock_gettime(clockid_t clock, struct timespec *time) {
    static int (*real)(clockid_t, struct timespec *);
    if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
    int result = real(clock, time), error = errno;
    const char *file = clock == CLOCK_REALTIME ? getenv("CLOCK_AHEAD_FILE") : nullptr;
    if (file && access(file, F_OK) == 0) time->tv_sec += 600;
    errno = error;
    return result;
}

// The process can start only THREADS_MAX threads.
int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *), void *argument) {
    static _Atomic int started;
    const char *limit = getenv("THREADS_MAX");
    if (limit && started++ >= atoi(limit)) return EAGAIN;
    typeof(pthread_create) *real = dlsym(RTLD_NEXT, "pthread_create");
    return real(thread, attributes, run, argument);
}

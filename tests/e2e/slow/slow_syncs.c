// Runs PROGRAM with this program's arguments, and delays each of its calls of fsync and fdatasync. It needs Linux 5.5.
// SYNC_DELAY_FILE holds the delay in microseconds, as a native 64-bit integer. A change also applies to syncs that already wait.
//
// It uses seccomp, because LD_PRELOAD misses Go programs such as etcd, and strace cannot change its delay.

#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

// How soon a waiting sync notices a shorter delay.
#define POLL_US 50000

static volatile int64_t *delay_us;
static int listener;

static int64_t now_us(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static void *delay(void *id) {
    for (int64_t began = now_us(), left; (left = *delay_us - (now_us() - began)) > 0;) usleep(left < POLL_US ? left : POLL_US);
    struct seccomp_notif_resp response = {.id = (uintptr_t)id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
    ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
    return NULL;
}

// Each sync gets a thread, so that concurrent syncs do not wait for each other.
static void supervise(pid_t program) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    while (getppid() == program) {
        struct seccomp_notif call = {0};
        pthread_t thread;
        if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call)) {
            if (errno == EINTR || errno == ENOENT) continue;
            err(1, "receiving a sync");
        }
        if ((errno = pthread_create(&thread, NULL, delay, (void *)(uintptr_t)call.id))) err(1, "pthread_create");
        pthread_detach(thread);
    }
    exit(0);
}

int main(int argc, char **argv) {
    char *program = getenv("PROGRAM"), *file = getenv("SYNC_DELAY_FILE");
    if (argc < 1 || !program || !file) errx(2, "expected PROGRAM and SYNC_DELAY_FILE in the environment");
    delay_us = mmap(NULL, sizeof *delay_us, PROT_READ, MAP_SHARED, open(file, O_RDONLY | O_CLOEXEC), 0);
    if (delay_us == MAP_FAILED) err(1, "%s", file);

    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
    };
    struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &filter);
    if (listener < 0) err(1, "seccomp");

    // The program keeps this process's id, so that signals reach it.
    pid_t self = getpid(), child = fork();
    if (child < 0) err(1, "fork");
    if (child == 0) supervise(self);
    argv[0] = program;
    execvp(program, argv);
    err(1, "%s", program);
}

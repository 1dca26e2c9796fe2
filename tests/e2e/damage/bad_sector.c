// A library for LD_PRELOAD. Reads of one range of one file fail with EIO until it is overwritten, as with a bad sector.
// The test sets the range, at any time, in the file that BAD_SECTOR_FILE names.

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static volatile struct {
    int64_t device, inode, start, end;
} *bad;

__attribute__((constructor)) static void map_range(void) {
    int fd = open(getenv("BAD_SECTOR_FILE"), O_RDWR);
    bad = mmap(NULL, sizeof *bad, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (bad == MAP_FAILED) abort();
    close(fd);
}

// An offset of -1 is the file's position.
static int touches(int fd, size_t count, int64_t offset) {
    struct stat file;
    if (!bad || !bad->end || fstat(fd, &file)) return 0;
    if ((int64_t)file.st_dev != bad->device || (int64_t)file.st_ino != bad->inode) return 0;
    if (file.st_size <= bad->start) bad->end = 0;
    if (offset == -1) offset = lseek(fd, 0, SEEK_CUR);
    return offset < bad->end && offset + (int64_t)count > bad->start;
}

static ssize_t fail(void) {
    errno = EIO;
    return -1;
}

ssize_t read(int fd, void *to, size_t count) {
    return touches(fd, count, -1) ? fail() : syscall(SYS_read, fd, to, count);
}

ssize_t pread64(int fd, void *to, size_t count, off64_t offset) {
    return touches(fd, count, offset) ? fail() : syscall(SYS_pread64, fd, to, count, offset);
}

ssize_t copy_file_range(int fd, off64_t *offset, int to, off64_t *to_offset, size_t count, unsigned flags) {
    if (touches(fd, count, offset ? *offset : -1)) return fail();
    return syscall(SYS_copy_file_range, fd, offset, to, to_offset, count, flags);
}

ssize_t pwrite64(int fd, const void *from, size_t count, off64_t offset) {
    if (touches(fd, count, offset)) bad->end = 0;
    return syscall(SYS_pwrite64, fd, from, count, offset);
}

ssize_t pread(int, void *, size_t, off_t) __attribute__((alias("pread64")));
ssize_t pwrite(int, const void *, size_t, off_t) __attribute__((alias("pwrite64")));

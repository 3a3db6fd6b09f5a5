// A preload library for the benchmarks, which makes every sync take DELAY_MS longer. A sync is an
// fsync, an fdatasync, or a positioned write to a file that was opened with O_DSYNC or O_SYNC.
// The kernel's dm-delay would need root, and would also delay writes that nothing waits for.
// There is no delay while the file SUSPENDED exists.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

static void delay(void) {
  if (access(SUSPENDED, F_OK) == 0) return;
  struct timespec left = {0, DELAY_MS * 1000000L};
  while (nanosleep(&left, &left) != 0 && errno == EINTR) {}
}

static int is_synced(int fd) {
  int flags = fcntl(fd, F_GETFL);
  return flags >= 0 && (flags & O_DSYNC) != 0;
}

#define DELAY_IF(condition, type, name, parameters, arguments) \
  type name parameters {                                       \
    static type(*real) parameters;                             \
    if (!real) real = dlsym(RTLD_NEXT, #name);                 \
    if (condition) delay();                                    \
    return real arguments;                                     \
  }
#define DELAY_WRITE(name, Data, Count, Offset)                                              \
  DELAY_IF(is_synced(fd), ssize_t, name, (int fd, const Data *data, Count count, Offset at), \
           (fd, data, count, at))

DELAY_IF(1, int, fsync, (int fd), (fd))
DELAY_IF(1, int, fdatasync, (int fd), (fd))
DELAY_WRITE(pwrite, void, size_t, off_t)
DELAY_WRITE(pwrite64, void, size_t, off64_t)
DELAY_WRITE(pwritev, struct iovec, int, off_t)
DELAY_WRITE(pwritev64, struct iovec, int, off64_t)

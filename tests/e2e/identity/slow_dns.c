// Preloaded into a program, this delays each DNS lookup by DELAY_MS.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <unistd.h>

int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **found) {
    __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
    usleep(DELAY_MS * 1000);
    return real(host, port, hints, found);
}

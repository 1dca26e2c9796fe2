// Preloaded into a program, this resolves every name to 127.0.0.1. Files in its working directory make lookups slow, or fail:
// all of them, or with `gone-NAME` those of one name.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <unistd.h>

int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **found) {
    __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
    if (access("dns-slow", F_OK) == 0) sleep(6); // glibc turns to its second nameserver after 5 s
    if (access("dns-down", F_OK) == 0) return EAI_AGAIN;
    char gone[300];
    snprintf(gone, sizeof gone, "gone-%s", host ? host : "");
    if (access(gone, F_OK) == 0) return EAI_NONAME;
    return real("127.0.0.1", port, hints, found);
}

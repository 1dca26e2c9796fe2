/* What mimalloc needs from a header that zig lacks. For compiling only. */
#include <stddef.h>
int CCRandomGenerateBytes(void *bytes, size_t count);

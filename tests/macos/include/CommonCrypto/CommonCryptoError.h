/* What mimalloc needs from a header that zig lacks. For compiling only. */
enum { kCCSuccess = 0 };

// Lets a build for x86-64-v3 (AVX2) start on older processors (docs/internals/decisions/0042).
//
// Before any Rust code runs, this checks the processor. If that is too old, it unpacks the build for all
// processors that FALLBACK names, and runs that instead. It is C because the Rust compiler may use the new
// instructions in any function.

#define _GNU_SOURCE
#include <cpuid.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool has_all(unsigned bits, unsigned wanted) { return (bits & wanted) == wanted; }

static bool is_x86_64_v3() {
    constexpr unsigned v2 = bit_SSE3 | bit_SSSE3 | bit_SSE4_1 | bit_SSE4_2 | bit_POPCNT | bit_CMPXCHG16B;
    constexpr unsigned v3 = bit_AVX | bit_FMA | bit_F16C | bit_MOVBE | bit_OSXSAVE;
    constexpr unsigned sse_and_avx_registers = 6;
    unsigned a, b, c, d;
    if (!__get_cpuid(1, &a, &b, &c, &d) || !has_all(c, v2 | v3)) return false;
    if (!__get_cpuid(0x80000001, &a, &b, &c, &d) || !has_all(c, bit_LZCNT)) return false;
    if (!__get_cpuid_count(7, 0, &a, &b, &c, &d) || !has_all(b, bit_AVX2 | bit_BMI | bit_BMI2)) return false;
    // The kernel must save the wide registers too.
    __asm__ volatile("xgetbv" : "=a"(a), "=d"(d) : "c"(0));
    return has_all(a, sse_and_avx_registers);
}

[[noreturn]] static void fail(const char *problem, const char *cause) {
    fprintf(stderr, "error: this processor lacks AVX2 (x86-64-v3), and %s%s%s\n", problem, *cause ? ": " : "", cause);
    fputs("Use a binary from `make install CPU=x86-64`, which runs on all processors.\n", stderr);
    _exit(1);
}

#ifdef FALLBACK

// No page of it is read unless it is needed.
__asm__(".pushsection .rodata.fallback, \"a\"\n"
        "fallback_start: .incbin \"" FALLBACK "\"\n"
        "fallback_end:\n"
        ".popsection");
extern const char fallback_start[] __attribute__((visibility("hidden")));
extern const char fallback_end[] __attribute__((visibility("hidden")));

// Parquet links this library. It is C too, and so is built for all processors.
unsigned long long ZSTD_getFrameContentSize(const void *frame, size_t bytes);
size_t ZSTD_decompress(void *into, size_t capacity, const void *frame, size_t bytes);

// Returns a file in memory that holds the fallback.
static int unpack() {
    const char *problem = "the build for such processors cannot be unpacked";
    constexpr unsigned close_on_exec = 1;
    size_t packed = fallback_end - fallback_start, bytes = ZSTD_getFrameContentSize(fallback_start, packed);
    int file = syscall(SYS_memfd_create, "thalweg", close_on_exec);
    if (file < 0 || ftruncate(file, bytes) != 0) fail(problem, strerror(errno));
    void *program = mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (program == MAP_FAILED) fail(problem, strerror(errno));
    if (ZSTD_decompress(program, bytes, fallback_start, packed) != bytes) fail(problem, "it is damaged");
    munmap(program, bytes);
    return file;
}

[[noreturn]] static void fall_back(char **arguments) {
    char own[PATH_MAX] = "", unpacked[32];
    snprintf(unpacked, sizeof unpacked, "/proc/self/fd/%d", unpack());
    // `thalweg_deploy::own_binary` reads this, so that the whole file is shipped to other hosts.
    if (readlink("/proc/self/exe", own, sizeof own - 1) > 0 && setenv("THALWEG_UNPACKED_FROM", own, 1) == 0) {
        execv(unpacked, arguments);
    }
    fail("the build for such processors cannot be started", strerror(errno));
}

#else

[[noreturn]] static void fall_back(char **) {
    fail("this binary was built for it", "");
}

#endif

// glibc passes the arguments of `main` to constructors, and 101 is the first priority that is not reserved.
__attribute__((constructor(101))) static void check_cpu(int, char **arguments) {
    if (!is_x86_64_v3()) fall_back(arguments);
}

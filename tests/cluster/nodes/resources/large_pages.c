/* Preloaded by tests: applies the alignment rules of a kernel whose pages have PAGE_BYTES bytes. The result of munmap
 * and madvise is often ignored, so a misaligned call to them is also reported on standard error. */
#include <dlfcn.h>
#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

static size_t page_bytes(void)
{
    const char *text = getenv("PAGE_BYTES");
    return text == NULL ? 4096 : strtoul(text, NULL, 10);
}

static size_t whole_pages(size_t bytes)
{
    return (bytes + page_bytes() - 1) & ~(page_bytes() - 1);
}

long sysconf(int name)
{
    long (*real)(int) = (long (*)(int))dlsym(RTLD_NEXT, "sysconf");
    return name == _SC_PAGESIZE ? (long)page_bytes() : real(name);
}

void *mmap(void *addr, size_t len, int prot, int flags, int fd, off_t offset)
{
    void *(*real)(void *, size_t, int, int, int, off_t) =
        (void *(*)(void *, size_t, int, int, int, off_t))dlsym(RTLD_NEXT, "mmap");
    size_t page = page_bytes();
    if ((size_t)offset % page != 0 || ((flags & MAP_FIXED) && (uintptr_t)addr % page != 0)) {
        errno = EINVAL;
        return MAP_FAILED;
    }
    len = whole_pages(len);
    if (flags & MAP_FIXED)
        return real(addr, len, prot, flags, fd, offset);
    uint8_t *area = real(NULL, len + page, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (area == MAP_FAILED)
        return MAP_FAILED;
    size_t before = whole_pages((uintptr_t)area) - (uintptr_t)area;
    if (before > 0)
        (void)syscall(SYS_munmap, area, before);
    (void)syscall(SYS_munmap, area + before + len, page - before);
    return real(area + before, len, prot, flags | MAP_FIXED, fd, offset);
}

static int misaligned(const char *call)
{
    (void)fprintf(stderr, "misaligned %s\n", call);
    errno = EINVAL;
    return -1;
}

int munmap(void *addr, size_t len)
{
    if ((uintptr_t)addr % page_bytes() != 0)
        return misaligned("munmap");
    return (int)syscall(SYS_munmap, addr, whole_pages(len));
}

int madvise(void *addr, size_t len, int advice)
{
    if ((uintptr_t)addr % page_bytes() != 0)
        return misaligned("madvise");
    return (int)syscall(SYS_madvise, addr, whole_pages(len), advice);
}

/* Blocks are managed by two-level segregated fit (Masmano et al., "TLSF", 2004): constant time, sizes exact to 16
 * bytes, and free neighbors merge at once. The pages below them are managed in chunks of one huge page.
 *
 * Small, medium and large blocks have separate heaps. Otherwise readings that stay for long would lie between frames
 * that go soon, and leave holes that no frame fits. */
#include "core/base/memory/arena.h"

#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "core/base/panic.h"

#define CHUNK_SHIFT  21u
#define CHUNK_BYTES  ((size_t)1 << CHUNK_SHIFT)
#define REGION_SHIFT (CHUNK_SHIFT + 6u) /* a word has a bit for each chunk */
#define REGION_BYTES ((size_t)1 << REGION_SHIFT)

#define ALIGNMENT    16u
#define LIST_SHIFT   5u /* 32 lists for each power of two */
#define LISTS        (1u << LIST_SHIFT)
#define LINEAR_SHIFT (LIST_SHIFT + 4u) /* below this power of two, each size has its own list */
#define LEVELS       (REGION_SHIFT - LINEAR_SHIFT + 2u)

#define MEDIUM_BYTES_MIN (8u << 10)
#define LARGE_BYTES_MIN  (256u << 10)

#define SMALL_CHUNKS       2u /* a heap's first ones have small pages, so that a node with little data stays small */
#define SPARE_CHUNKS_MAX   8u /* beyond these, a spare chunk is released for each new one */
#define PREPARED_BYTES_MAX (8u << 20)
#define SWEEP_NS           NS_PER_S
#define RELEASES_MAX       2u    /* chunks per arena_tend: 0.3 ms with small pages */
#define COLLECTS_MAX       1024u /* blocks per call */

#define LINE_BYTES         64u
#define PREFETCH_BYTES_MIN 512u
#define PREFETCH_BYTES_MAX 2048u

#define FREE 1u

struct block {
    uint32_t before; /* the size of the preceding block if that is free, otherwise 0 */
    uint32_t size;   /* with this header; ORed with FREE */
    /* The allocation starts here. */
    struct block *next, *previous;
};
#define HEADER_BYTES    offsetof(struct block, next)
#define BLOCK_BYTES_MIN 32u

struct heap {
    uint32_t levels;        /* bits of those that have a block */
    uint32_t lists[LEVELS]; /* likewise */
    struct block *first[LEVELS][LISTS];
    bool used;
};

/* Aligned to its size. Its blocks follow, and end with a header of size 0 that is never free. */
struct region {
    struct region *next;
    struct heap *heap;
    uint64_t prepared; /* chunks that were announced, and not used since */
    uint64_t resident; /* chunks that may have pages */
    uint64_t spare;    /* resident, and wholly within the unused part of a free block */
    uint64_t stale;    /* spare since the last sweep */
    uint64_t doomed;   /* spare since the sweep before that */
};
_Static_assert((sizeof(struct region) + HEADER_BYTES) % ALIGNMENT == 0, "the first allocation is aligned");

static struct {
    struct heap small, medium, large;
    struct region *regions;
    size_t spare_count;
    struct region *releasing; /* the next that may have doomed chunks */
    uint64_t sweep_at_ns;
    struct block *collecting; /* taken from `returned`, and not yet freed */
    void (*prepare)(void *start, size_t bytes);
} arena;

static _Atomic(struct block *) returned __attribute__((aligned(64))); /* by other threads */
static atomic_bool owned;
static _Thread_local bool is_owner;

/* ---- Free lists ---- */

struct place {
    unsigned level, list;
};

static inline struct place place_of(uint32_t size)
{
    if (size < 1u << LINEAR_SHIFT)
        return (struct place){0, size / ALIGNMENT};
    unsigned power = 31u - (unsigned)__builtin_clz(size);
    return (struct place){power - LINEAR_SHIFT + 1, (size >> (power - LIST_SHIFT)) - LISTS};
}

static inline struct block *block_at(struct block *block, ptrdiff_t offset)
{
    return (struct block *)(void *)((char *)block + offset);
}

static inline void enlist(struct heap *heap, struct block *block, uint32_t size)
{
    struct place at = place_of(size);
    struct block *next = heap->first[at.level][at.list];
    *block = (struct block){.size = size | FREE, .next = next};
    block_at(block, size)->before = size;
    heap->first[at.level][at.list] = block;
    if (next != NULL) {
        next->previous = block;
        return;
    }
    heap->lists[at.level] |= 1u << at.list;
    heap->levels |= 1u << at.level;
}

static inline void unlist(struct heap *heap, struct block *block, struct place at)
{
    if (block->next != NULL)
        block->next->previous = block->previous;
    if (block->previous != NULL) {
        block->previous->next = block->next;
        return;
    }
    heap->first[at.level][at.list] = block->next;
    if (block->next == NULL && (heap->lists[at.level] &= ~(1u << at.list)) == 0)
        heap->levels &= ~(1u << at.level);
}

/* Values often have one size, so the first block of the size's own list is tried before the larger lists. */
static inline struct block *find(const struct heap *heap, uint32_t size, struct place *out)
{
    struct place at = place_of(size);
    const struct block *same = heap->first[at.level][at.list];
    if (same == NULL || same->size < size) {
        uint32_t lists = heap->lists[at.level] & (~1u << at.list);
        if (lists == 0) {
            uint32_t levels = heap->levels & (~1u << at.level);
            if (levels == 0)
                return NULL;
            at.level = (unsigned)__builtin_ctz(levels);
            lists = heap->lists[at.level];
        }
        at.list = (unsigned)__builtin_ctz(lists);
    }
    *out = at;
    return heap->first[at.level][at.list];
}

/* ---- Chunks ---- */

static inline size_t offset_of(const struct block *block)
{
    return (uintptr_t)block & (REGION_BYTES - 1);
}

static inline struct region *region_of(struct block *block)
{
    return (struct region *)(void *)((char *)block - offset_of(block));
}

/* The bits from `first` to `last`, both included. */
static inline uint64_t chunk_bits(size_t first, size_t last)
{
    return first > last ? 0 : (UINT64_MAX << first) & (UINT64_MAX >> (63 - last));
}

static void unspare(struct region *region, uint64_t chunks)
{
    arena.spare_count -= (size_t)__builtin_popcountll(region->spare & chunks);
    region->spare &= ~chunks;
    region->stale &= ~chunks;
    region->doomed &= ~chunks;
    region->prepared &= ~chunks;
}

/* Releases the highest of `chunks`, since a free block is reused from its start. */
static void release_one(struct region *region, uint64_t chunks)
{
    unsigned chunk = 63u - (unsigned)__builtin_clzll(chunks);
    (void)madvise((char *)region + chunk * CHUNK_BYTES, CHUNK_BYTES, MADV_DONTNEED);
    unspare(region, UINT64_C(1) << chunk);
    region->resident &= ~(UINT64_C(1) << chunk);
}

/* The best fit may have no pages while other free blocks do. Those are released, so that the peak does not grow. */
static __attribute__((noinline)) void occupy(struct region *region, uint64_t chunks)
{
    unspare(region, chunks);
    int fresh = __builtin_popcountll(chunks & ~region->resident);
    region->resident |= chunks;
    for (struct region *other = arena.regions; fresh > 0 && arena.spare_count > SPARE_CHUNKS_MAX; fresh--) {
        while (other->spare == 0)
            other = other->next;
        release_one(other, other->spare);
    }
}

static __attribute__((noinline)) void vacate(struct block *block, uint32_t size)
{
    struct region *region = region_of(block);
    size_t start = offset_of(block), end = start + size;
    size_t first = (start + sizeof(*block) + CHUNK_BYTES - 1) >> CHUNK_SHIFT;
    /* The header that ends a region is rewritten before it is read, and its size of 0 survives a release. */
    size_t after = (end == REGION_BYTES - HEADER_BYTES ? REGION_BYTES : end) >> CHUNK_SHIFT;
    uint64_t chunks = chunk_bits(first, after - 1) & region->resident & ~region->spare;
    if (chunks != 0) {
        region->spare |= chunks;
        arena.spare_count += (size_t)__builtin_popcountll(chunks);
    }
}

/* Announces the chunks that another allocation of `size` would take from the rest of this free block. */
static __attribute__((noinline)) void look_ahead(struct block *block, uint32_t size, uint32_t whole)
{
    struct region *region = region_of(block);
    const size_t rest = offset_of(block) + size + sizeof(*block);
    const size_t first = (rest + CHUNK_BYTES - 1) >> CHUNK_SHIFT, after = (offset_of(block) + whole) >> CHUNK_SHIFT;
    const size_t last = first + ((MIN(size, PREPARED_BYTES_MAX) - 1) >> CHUNK_SHIFT);
    const uint64_t chunks = chunk_bits(first, MIN(last, after - 1)), fresh = chunks & ~region->resident;
    if (fresh == 0)
        return;
    region->resident |= fresh;
    region->spare |= fresh;
    region->prepared |= fresh;
    arena.spare_count += (size_t)__builtin_popcountll(fresh);
    arena.prepare((char *)region + first * CHUNK_BYTES, (size_t)__builtin_popcountll(chunks) * CHUNK_BYTES);
}

static bool grow(struct heap *heap)
{
    char *mapped = mmap(NULL, 2 * REGION_BYTES, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (mapped == MAP_FAILED)
        return false;
    size_t before = -(uintptr_t)mapped & (REGION_BYTES - 1);
    char *start = mapped + before;
    if (before > 0)
        (void)munmap(mapped, before);
    (void)munmap(start + REGION_BYTES, REGION_BYTES - before);
    if (mprotect(start, REGION_BYTES, PROT_READ | PROT_WRITE) != 0) {
        (void)munmap(start, REGION_BYTES);
        return false;
    }
    /* The last chunk holds the closing header, which must not cost a huge page. */
    size_t small = heap->used ? 0 : SMALL_CHUNKS * CHUNK_BYTES;
    heap->used = true;
    (void)madvise(start, REGION_BYTES, MADV_NOHUGEPAGE);
    (void)madvise(start + small, REGION_BYTES - small - CHUNK_BYTES, MADV_HUGEPAGE);
    struct region *region = (struct region *)(void *)start;
    *region = (struct region){.next = arena.regions, .heap = heap, .resident = 1};
    arena.regions = region;
    enlist(heap, (struct block *)(void *)(region + 1), (uint32_t)(REGION_BYTES - sizeof(*region) - HEADER_BYTES));
    return true;
}

/* ---- Allocating and freeing ---- */

static void free_block(struct block *block)
{
    struct heap *heap = region_of(block)->heap;
    uint32_t size = block->size, before = block->before;
    ASSERT((size & FREE) == 0);
    struct block *after = block_at(block, size);
    if (after->size & FREE) {
        unlist(heap, after, place_of(after->size - FREE));
        size += after->size - FREE;
    }
    if (before != 0) {
        block->size |= FREE; /* for the assertion, should it be freed again */
        block = block_at(block, -(ptrdiff_t)before);
        unlist(heap, block, place_of(before));
        size += before;
    }
    enlist(heap, block, size);
    if (size >= CHUNK_BYTES)
        vacate(block, size);
}

/* True: more is left. */
static bool collect(void)
{
    if (arena.collecting == NULL && atomic_load_explicit(&returned, memory_order_relaxed) != NULL)
        arena.collecting = atomic_exchange_explicit(&returned, NULL, memory_order_acquire);
    for (unsigned i = 0; i < COLLECTS_MAX && arena.collecting != NULL; i++) {
        struct block *block = arena.collecting;
        arena.collecting = block->next;
        free_block(block);
    }
    return arena.collecting != NULL;
}

/* Values often have one size, and memory that retention has freed is in no cache. */
static inline void prefetch_next(const struct heap *heap, uint32_t size)
{
    struct place at;
    const char *next = (const char *)find(heap, size, &at);
    for (uint32_t offset = 0; next != NULL && offset < size + LINE_BYTES; offset += LINE_BYTES)
        __builtin_prefetch(next + offset, 1);
}

void *arena_allocate(size_t bytes)
{
    if (!is_owner || bytes > ARENA_BYTES_MAX)
        return NULL;
    uint32_t size = (uint32_t)(bytes + HEADER_BYTES + ALIGNMENT - 1) & ~(ALIGNMENT - 1);
    size = size < BLOCK_BYTES_MIN ? BLOCK_BYTES_MIN : size;
    struct heap *heap = size < MEDIUM_BYTES_MIN ? &arena.small : size < LARGE_BYTES_MIN ? &arena.medium : &arena.large;
    struct place at;
    struct block *block;
    while ((block = find(heap, size, &at)) == NULL)
        if (!grow(heap))
            return NULL;
    unlist(heap, block, at);
    uint32_t whole = block->size - FREE;
    if (whole - size < BLOCK_BYTES_MIN)
        size = whole;
    if (whole >= CHUNK_BYTES) {
        struct region *region = region_of(block);
        size_t start = offset_of(block), end = start + size + (size < whole ? sizeof(*block) : 0);
        uint64_t chunks = chunk_bits(start >> CHUNK_SHIFT, (end - 1) >> CHUNK_SHIFT);
        if (chunks & (region->spare | ~region->resident)) {
            const bool grows = (chunks & (region->prepared | ~region->resident)) != 0;
            occupy(region, chunks);
            if (grows && heap == &arena.large && arena.prepare != NULL && arena.spare_count <= SPARE_CHUNKS_MAX)
                look_ahead(block, size, whole);
        }
    }
    block->size = size;
    if (size < whole)
        enlist(heap, block_at(block, size), whole - size);
    else
        block_at(block, size)->before = 0;
    if (size >= PREFETCH_BYTES_MIN && size <= PREFETCH_BYTES_MAX)
        prefetch_next(heap, size);
    return &block->next;
}

void arena_free(void *memory)
{
    struct block *block = block_at(memory, -(ptrdiff_t)HEADER_BYTES);
    if (is_owner) {
        free_block(block);
        return;
    }
    block->next = atomic_load_explicit(&returned, memory_order_relaxed);
    while (!atomic_compare_exchange_weak_explicit(&returned, &block->next, block, memory_order_release,
                                                  memory_order_relaxed)) {
    }
}

/* ---- The owner ---- */

uint64_t arena_tend(uint64_t now_ns)
{
    if (!is_owner)
        return UINT64_MAX;
    bool more = collect();
    if (now_ns >= arena.sweep_at_ns) {
        for (struct region *region = arena.regions; region != NULL; region = region->next) {
            region->doomed = region->stale;
            region->stale = region->spare;
        }
        arena.releasing = arena.regions;
        arena.sweep_at_ns = now_ns + SWEEP_NS;
    }
    for (unsigned released = 0; arena.releasing != NULL && released < RELEASES_MAX;) {
        if (arena.releasing->doomed == 0) {
            arena.releasing = arena.releasing->next;
            continue;
        }
        release_one(arena.releasing, arena.releasing->doomed);
        released++;
    }
    return more || arena.releasing != NULL ? now_ns : arena.sweep_at_ns;
}

bool arena_attach(void)
{
    if (!is_owner)
        is_owner = !atomic_exchange(&owned, true);
    return is_owner;
}

void arena_look_ahead(void (*prepare)(void *start, size_t bytes))
{
    arena.prepare = prepare;
}

void arena_detach(void)
{
    if (!is_owner)
        return;
    is_owner = false;
    atomic_store(&owned, false);
}

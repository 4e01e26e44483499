#include <criterion/criterion.h>
#include <pthread.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/memory/arena.h"
#include "core/base/random.h"

#define MIB ((size_t)1 << 20)

static void attach(void)
{
    cr_assert(arena_attach());
}

TestSuite(arena, .init = attach, .fini = arena_detach);

static uint64_t now_ns;

static void pass_seconds(unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        now_ns += NS_PER_S;
        while (arena_tend(now_ns) == now_ns) {
        }
    }
}

static size_t resident_bytes(void *memory, size_t size)
{
    static unsigned char pages[ARENA_BYTES_MAX / 4096 + 1];
    size_t page = (size_t)sysconf(_SC_PAGESIZE), count = 0;
    cr_assert_eq(mincore((char *)memory - (uintptr_t)memory % page, size, pages), 0);
    for (size_t i = 0; i < size / page; i++)
        count += pages[i] & 1;
    return count * page;
}

static void *filled(size_t size)
{
    void *memory = arena_allocate(size);
    cr_assert_not_null(memory);
    return memset(memory, 1, size);
}

struct held {
    uint8_t *memory;
    size_t size;
    uint8_t mark;
};

/* Both ends, and a byte in every half MiB: a released chunk would read as zeros. */
static bool visit(const struct held *held, bool writes)
{
    bool intact = true;
    for (size_t at = 0; at < held->size;) {
        if (writes)
            held->memory[at] = held->mark;
        intact = intact && held->memory[at] == held->mark;
        size_t left = held->size - at;
        at += at < 32 || left <= 32 ? 1 : left - 32 < MIB / 2 ? left - 32 : MIB / 2;
    }
    return intact;
}

Test(arena, allocations_keep_their_bytes_while_others_come_and_go)
{
    static struct held held[500];
    struct random random;
    random_seed(&random, 1);
    for (unsigned step = 0; step < 30000; step++) {
        struct held *one = &held[random_below(&random, 500)];
        if (one->memory != NULL) {
            cr_assert(visit(one, false), "step %u", step);
            arena_free(one->memory);
        }
        one->size = random_below(&random, step % 300 == 0 ? 8 * MIB : (size_t)2 << random_below(&random, 16));
        one->memory = arena_allocate(one->size);
        one->mark = (uint8_t)(step % 255 + 1);
        cr_assert(one->memory != NULL && (uintptr_t)one->memory % 16 == 0);
        (void)visit(one, true);
        if (step % 3000 == 0)
            pass_seconds(3);
    }
    for (unsigned i = 0; i < 500; i++) {
        cr_assert(visit(&held[i], false));
        arena_free(held[i].memory);
    }
}

Test(arena, a_freed_block_is_reused_for_the_same_size_and_neighbors_merge)
{
    void *blocks[4];
    for (unsigned i = 0; i < 4; i++)
        blocks[i] = filled(1100);
    arena_free(blocks[1]);
    cr_assert_eq(arena_allocate(1100), blocks[1]);
    arena_free(blocks[0]);
    arena_free(blocks[2]);
    arena_free(blocks[1]);
    cr_assert_eq(arena_allocate(3300), blocks[0]);
}

Test(arena, small_values_that_stay_do_not_split_the_room_of_frames)
{
    enum { FRAMES = 50, FRAME_BYTES = 100000 };
    char *frames[FRAMES];
    for (unsigned round = 0; round < 20; round++) {
        const char *first = round == 0 ? NULL : frames[0];
        for (unsigned i = 0; i < FRAMES; i++) {
            frames[i] = arena_allocate(FRAME_BYTES + 16 * round);
            cr_assert_not_null(arena_allocate(200));
        }
        cr_assert(first == NULL || frames[0] == first, "round %u took new room", round);
        for (unsigned i = 0; i < FRAMES; i++)
            arena_free(frames[i]);
    }
}

Test(arena, it_grows_by_regions_and_refuses_what_is_too_large)
{
    cr_assert_null(arena_allocate(ARENA_BYTES_MAX + 1));
    cr_assert_null(arena_allocate(SIZE_MAX));
    uint8_t *blocks[5];
    for (uint8_t i = 0; i < 5; i++) {
        blocks[i] = arena_allocate(ARENA_BYTES_MAX);
        cr_assert_not_null(blocks[i]);
        blocks[i][0] = blocks[i][ARENA_BYTES_MAX - 1] = i;
    }
    for (uint8_t i = 0; i < 5; i++) {
        cr_assert(blocks[i][0] == i && blocks[i][ARENA_BYTES_MAX - 1] == i);
        arena_free(blocks[i]);
    }
}

Test(arena, little_data_takes_few_pages)
{
    cr_assert_leq(resident_bytes(filled(1000), 8 * MIB), 2 * (size_t)sysconf(_SC_PAGESIZE));
}

Test(arena, unused_memory_is_kept_for_a_second_and_then_returned)
{
    void *memory = filled(16 * MIB);
    size_t before = resident_bytes(memory, 16 * MIB);
    arena_free(memory);
    pass_seconds(1);
    cr_assert_gt(resident_bytes(memory, 16 * MIB), before / 2);
    pass_seconds(2);
    cr_assert_leq(resident_bytes(memory, 16 * MIB), 2 * MIB);
}

static char *announced;

/* If the pages were in use, this would destroy an allocation or a header. */
static void overwrite(void *start, size_t bytes)
{
    announced = memset(start, 0xff, bytes);
}

Test(arena, the_next_large_allocation_is_announced_and_its_pages_are_returned_if_it_never_comes)
{
    arena_look_ahead(overwrite);
    const char *first = filled(8 * MIB), *expected = announced, *second = filled(8 * MIB);
    cr_assert(expected >= second && expected < second + 2 * MIB && first[8 * MIB - 1] == 1);
    cr_assert(announced >= second + 8 * MIB);
    pass_seconds(4);
    cr_assert_eq(resident_bytes(announced, 8 * MIB), 0);
    cr_assert_eq(second[8 * MIB - 1], 1);
}

Test(arena, spare_memory_is_returned_when_an_allocation_needs_new_pages)
{
    void *memory = filled(30 * MIB);
    (void)filled(MIB);
    arena_free(memory);
    cr_assert_not_null(arena_allocate(32 * MIB));
    cr_assert_leq(resident_bytes(memory, 30 * MIB), 20 * MIB);
}

#define HANDED_OVER 5000

static void *free_all(void *arg)
{
    void **blocks = arg;
    if (arena_attach() || arena_allocate(1) != NULL)
        return arg;
    for (unsigned i = 0; i < HANDED_OVER; i++)
        arena_free(blocks[i]);
    return NULL;
}

Test(arena, other_threads_can_only_free)
{
    static void *blocks[2][HANDED_OVER];
    pthread_t threads[2];
    for (unsigned i = 0; i < 2 * HANDED_OVER; i++)
        blocks[i % 2][i / 2] = filled(100);
    for (unsigned i = 0; i < 2; i++)
        cr_assert_eq(pthread_create(&threads[i], NULL, free_all, blocks[i]), 0);
    for (unsigned i = 0; i < 1000; i++) {
        arena_free(filled(100));
        (void)arena_tend(now_ns);
    }
    for (unsigned i = 0; i < 2; i++) {
        void *failed;
        cr_assert_eq(pthread_join(threads[i], &failed), 0);
        cr_assert_null(failed);
    }
    pass_seconds(2);
    cr_assert_eq(arena_allocate(8000), blocks[0][0], "all blocks have merged into one");
}

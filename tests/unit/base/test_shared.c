#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/crc.h"
#include "core/base/memory/shared_copies.h"
#include "core/base/random.h"

#define SIZE 300001u /* not a multiple of 8 */

static void enable(void)
{
    shared_enable(true);
}

TestSuite(shared, .init = enable, .timeout = 60);

static struct buf *filled(uint32_t size, uint64_t writer, int byte)
{
    struct buf *value = shared_create(size, writer);
    cr_assert_not_null(value);
    memset(value->data, byte, size);
    return value;
}

static bool contains(const uint8_t *bytes, size_t size, int byte)
{
    return memchr(bytes, byte, size) != NULL;
}

Test(shared, combined_checksums_equal_the_checksum_of_the_whole)
{
    static uint8_t bytes[70000];
    struct random random;
    random_seed(&random, 26);
    for (size_t i = 0; i < sizeof(bytes); i++)
        bytes[i] = (uint8_t)random_below(&random, 256);
    for (unsigned i = 0; i < 300; i++) {
        size_t size = i < 20 ? i : random_below(&random, sizeof(bytes)), cut = random_below(&random, size + 1);
        cr_assert_eq(crc32c_combine(crc32c(bytes, cut), crc32c(bytes + cut, size - cut), size - cut),
                     crc32c(bytes, size));
    }
}

Test(shared, small_values_and_disabled_sharing_are_refused)
{
    cr_assert_null(shared_create(SHARED_BYTES_MIN - 1, 0));
    shared_enable(false);
    cr_assert_null(shared_create(SIZE, 0));
}

Test(shared, a_joined_buffer_is_its_head_and_the_pages_of_the_value)
{
    static uint8_t head[9000];
    memset(head, 'h', sizeof(head));
    const uint32_t sizes[] = {SIZE, (4u << 20) + 3}, heads[] = {0, 8, 4096, sizeof(head)};
    for (unsigned i = 0; i < 8; i++) {
        uint32_t size = sizes[i % 2], head_size = heads[i / 2];
        struct buf *value = filled(size, 0, 'v'), *joined = shared_join(head, head_size, value);
        value->data[size - 1] = 'w'; /* shows that it is no copy */
        shared_filled(value, i % 3 == 0 ? size : 1000 * i);
        buf_unref(value);
        cr_assert_eq(joined->size, head_size + size + (8 - size % 8));
        cr_assert_eq(memcmp(joined->data, head, head_size), 0);
        cr_assert(joined->data[head_size] == 'v' && joined->data[head_size + size - 1] == 'w');
        cr_assert_eq(shared_crc_extend(7, joined, joined->size), crc32c_extend(7, joined->data, joined->size));
        cr_assert_eq(shared_crc_extend(7, joined, 100), crc32c_extend(7, joined->data, 100));
        cr_assert_eq(shared_find(joined, joined->data + head_size, size), value);
        cr_assert_null(shared_find(joined, joined->data + head_size, size - 1));
        cr_assert_null(shared_find(joined, joined->data + head_size + 1, size));
        buf_unref(joined);
    }
}

Test(shared, a_value_is_checksummed_once)
{
    struct buf *value = filled(SIZE, 0, 'v');
    shared_filled(value, SIZE);
    uint32_t crc = crc32c(value->data, value->size);
    value->data[5] = 'x';
    cr_assert_eq(shared_crc_extend(0, value, value->size), crc);
    buf_unref(value);
}

Test(shared, a_reader_can_neither_write_nor_resize)
{
    struct buf *value = filled(SIZE, 0, 'v');
    struct stat info;
    int fd = shared_read_fd(value);
    cr_assert_eq(write(fd, "x", 1), -1);
    cr_assert_eq(ftruncate(fd, 0), -1);
    cr_assert_null(shared_map(fd, SIZE, true));
    struct buf *view = shared_map(fd, SIZE, false);
    cr_assert_eq(view->data[SIZE - 1], 'v');
    cr_assert(mprotect(view->data, 1, PROT_READ | PROT_WRITE) == -1 && errno == EACCES);
    cr_assert(fstat(fd, &info) == 0 && (info.st_mode & 0777) == 0);
    buf_unref(view);
    buf_unref(value);
}

Test(shared, a_value_is_private_only_without_descriptors_and_mappings)
{
    struct buf *value = filled(SIZE, 5, 0);
    int fd = shared_open_to_write(value);
    cr_assert_not(shared_is_private(value));
    struct buf *view = shared_map(fd, SIZE, true);
    close(fd);
    view->data[9] = 'o';
    cr_assert_not(shared_is_private(value));
    buf_unref(view);
    cr_assert(shared_is_private(value));
    cr_assert_eq(value->data[9], 'o');
    buf_unref(value);
}

Test(shared, memory_is_reused_unless_a_reader_has_kept_it)
{
    struct buf *value = filled(SIZE, 0, 'a');
    buf_unref(shared_map(shared_read_fd(value), SIZE, false));
    buf_unref(value);
    value = shared_create(SIZE, 0);
    cr_assert_eq(value->data[0], 'a');

    struct buf *kept = shared_map(shared_read_fd(value), SIZE, false);
    buf_unref(value);
    for (unsigned i = 0; i < 8; i++)
        buf_unref(filled(SIZE, 0, 'b'));
    cr_assert_not(contains(kept->data, SIZE, 'b'));
    buf_unref(kept);
}

Test(shared, nothing_is_lent_while_readers_keep_too_much)
{
    const uint32_t size = 256u << 20; /* its pages are never touched */
    struct buf *kept[4], *value = filled(SIZE, 0, 'v');
    for (unsigned i = 0; i < 4; i++) {
        struct buf *large = shared_create(size, 0);
        kept[i] = shared_map(shared_read_fd(large), 1, false);
        buf_unref(large);
    }
    /* The thread finds the last one only after it has been a spare for a while; taking it is quicker. */
    struct buf *next = shared_create(size, 0);
    for (int fd; (fd = shared_open_to_write(value)) >= 0; usleep(1000))
        close(fd);
    cr_assert_eq(shared_read_fd(value), -1);
    buf_unref(kept[0]);
    while (shared_read_fd(value) < 0)
        usleep(1000);
    for (unsigned i = 1; i < 4; i++)
        buf_unref(kept[i]);
    buf_unref(next);
    buf_unref(value);
}

Test(shared, nobody_sees_the_rest_of_an_earlier_value)
{
    struct stat info;
    buf_unref(filled(SIZE + 9000, 0, 's'));
    struct buf *value = filled(SIZE, 0, 'v');
    cr_assert_eq(fstat(shared_read_fd(value), &info), 0);
    cr_assert_geq(info.st_size, SIZE + 9000);
    cr_assert_not(contains(value->data, (size_t)info.st_size, 's'));
    buf_unref(value);

    for (uint64_t writer = 1; writer < 9; writer++) {
        value = shared_create(SIZE, writer);
        cr_assert_not(contains(value->data, SIZE, 'v'));
        memset(value->data, 'v', SIZE);
        buf_unref(value);
    }
}

Test(shared, values_leave_most_descriptors_to_others)
{
    static struct buf *values[3000];
    struct rlimit files;
    size_t count = 0;
    while (count < 3000 && (values[count] = shared_create(SIZE, 0)) != NULL)
        count++;
    cr_assert_eq(getrlimit(RLIMIT_NOFILE, &files), 0);
    cr_assert(count > 0 && count <= 2048 && count <= files.rlim_cur / 16);
    buf_unref(filled(1u << 20, 0, 'v')); /* smaller values have not taken all */
    while (count > 0)
        buf_unref(values[--count]);
    buf_unref(filled(SIZE, 0, 'v'));
}

static struct buf *copy_of(struct buf *value, bool fills, uint8_t **bytes)
{
    struct buf *copy = shared_copy_create(value, fills, (void **)bytes);
    cr_assert_not_null(copy);
    return copy;
}

Test(shared, a_write_to_any_page_of_a_copy_is_noticed_and_stays_there)
{
    const uint32_t size = (5U << 20) + 1;
    struct buf *value = filled(size, 0, 'a');
    for (uint32_t at = 0; at < size; at += 1U << 19) {
        uint8_t *bytes = NULL;
        struct buf *copy = copy_of(value, false, &bytes);
        cr_assert_eq(memcmp(bytes, value->data, size), 0);
        cr_assert(shared_copy_equals_value(copy));
        bytes[at] = 'b';
        cr_assert_not(shared_copy_equals_value(copy), "at %u", at);
        buf_unref(copy);
    }
    cr_assert_not(contains(value->data, size, 'b'));
    buf_unref(value);
}

Test(shared, a_write_by_a_system_call_is_noticed)
{
    uint8_t *bytes = NULL;
    struct buf *value = filled(SIZE, 0, 'a'), *copy = copy_of(value, false, &bytes);
    const int fd = open("/dev/zero", O_RDONLY);
    cr_assert_eq(read(fd, bytes + SIZE - 1, 1), 1);
    close(fd);
    cr_assert_not(shared_copy_equals_value(copy));
    cr_assert_eq(value->data[SIZE - 1], 'a');
    buf_unref(copy);
    buf_unref(value);
}

Test(shared, a_reused_copy_shows_the_next_value_of_its_file)
{
    for (int round = 0; round < 40; round++) {
        uint8_t *bytes = NULL;
        struct buf *value = filled(SIZE, 0, round), *copy = copy_of(value, false, &bytes);
        cr_assert_eq(memcmp(bytes, value->data, SIZE), 0, "round %d", round);
        if (round % 7 == 0)
            bytes[5000] = (uint8_t)round; /* the same byte, but the page no longer follows the file */
        buf_unref(copy);
        buf_unref(value);
    }
}

Test(shared, a_copy_fills_its_value_until_it_is_compared)
{
    for (int mapped = 0; mapped < 2; mapped++) {
        uint8_t *bytes = NULL;
        struct buf *value = shared_create(SIZE, 1);
        const int fd = shared_open_to_write(value);
        struct buf *own = mapped ? shared_map(fd, SIZE, true) : buf_ref(value);
        if (mapped)
            shared_copy_prepare(own, fd);
        close(fd);
        struct buf *copy = copy_of(own, true, &bytes);
        memset(bytes, 'a', SIZE);
        cr_assert(shared_copy_equals_value(copy) && shared_copy_equals_value(copy));
        bytes[1] = 'b';
        cr_assert_not(shared_copy_equals_value(copy));
        cr_assert(memcmp(bytes, "aba", 3) == 0 && memcmp(value->data, "aaa", 3) == 0 && bytes[SIZE - 1] == 'a');
        buf_unref(copy);
        buf_unref(own);
        cr_assert(shared_is_private(value), "a mapping is left");
        buf_unref(value);
    }
}

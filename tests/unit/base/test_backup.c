/* The format of backups: every damaged byte is found, and nothing that is damaged is believed. */
#include <criterion/criterion.h>
#include <string.h>

#include "core/base/backup.h"

static const uint8_t id[BACKUP_ID_BYTES] = {1, 2, 3, 0xfe};

static void add_block(struct bytes *out, enum backup_kind kind, uint64_t number, const struct bytes *body,
                      uint32_t count)
{
    const struct backup_block block = backup_block_make(kind, id, number, body->data, body->size, count);
    cr_assert_eq(bytes_append(out, &block, sizeof(block)), SLUICE_OK);
    cr_assert_eq(bytes_append(out, body->data, body->size), SLUICE_OK);
}

static void add_record(struct bytes *body, const char *key, const char *value, uint64_t version, uint8_t flags)
{
    const struct backup_view view = {.record = {.key_size = (uint16_t)strlen(key),
                                                .content_type_size = 4,
                                                .flags = flags,
                                                .value_size = (uint32_t)strlen(value),
                                                .version = version,
                                                .time = 100 + version,
                                                .object_time = 7},
                                     .key = key,
                                     .content_type = "text",
                                     .value = value};
    cr_assert_eq(backup_record_append(body, &view), SLUICE_OK);
}

static struct bytes small_backup(void)
{
    struct bytes out = {0}, text = {0}, body = {0};
    cr_assert_eq(bytes_printf(&text, "{\"at_ns\":\"1\"}"), SLUICE_OK);
    add_record(&body, "farm/cow", "moo", 3, BACKUP_CUT);
    add_record(&body, "farm/hen", "", 9, BACKUP_DELETED);
    add_block(&out, BACKUP_BEGIN, 0, &text, 0);
    add_block(&out, BACKUP_RECORDS, 1, &body, 2);
    add_block(&out, BACKUP_END, 2, &text, 0);
    bytes_free(&text);
    bytes_free(&body);
    return out;
}

/* Blocks read until something is wrong; *whole: it was read to its end. */
static size_t read_all(const uint8_t *data, size_t size, bool *whole, const char **why)
{
    struct backup_reader reader = {0};
    struct backup_block block;
    size_t at = 0, blocks = 0;
    *why = "it ends within a block";
    *whole = false;
    while (size - at >= sizeof(block)) {
        if (backup_block_read(&reader, data + at, &block, why) != SLUICE_OK)
            return blocks;
        at += sizeof(block);
        if (size - at < block.body_size || backup_body_read(&reader, &block, data + at, why) != SLUICE_OK)
            return blocks;
        at += block.body_size;
        blocks++;
    }
    *whole = at == size && !reader.open && blocks > 0;
    return blocks;
}

Test(backup, what_was_written_is_read_back)
{
    struct bytes bytes = small_backup();
    struct backup_reader reader = {0};
    struct backup_block block;
    struct backup_view view;
    const char *why = NULL;
    bool whole;
    cr_assert_eq(read_all(bytes.data, bytes.size, &whole, &why), 3, "%s", why);
    cr_assert(whole);
    cr_assert_eq(backup_block_read(&reader, bytes.data, &block, &why), SLUICE_OK);
    cr_assert_eq(backup_body_read(&reader, &block, bytes.data + sizeof(block), &why), SLUICE_OK);
    const uint8_t *second = bytes.data + sizeof(block) + block.body_size;
    size_t offset = 0;
    cr_assert_eq(backup_block_read(&reader, second, &block, &why), SLUICE_OK);
    cr_assert(backup_record_next(second + sizeof(block), block.body_size, &offset, &view));
    cr_assert(view.record.version == 3 && view.record.flags == BACKUP_CUT && memcmp(view.value, "moo", 3) == 0);
    cr_assert(backup_record_next(second + sizeof(block), block.body_size, &offset, &view));
    cr_assert(view.record.version == 9 && view.record.flags == BACKUP_DELETED && memcmp(view.key, "farm/hen", 8) == 0);
    cr_assert_not(backup_record_next(second + sizeof(block), block.body_size, &offset, &view));
    bytes_free(&bytes);
}

Test(backup, a_block_with_a_trace_asks_for_a_release_that_knows_them)
{
    static const struct sluice_trace trace = {.id = {1}, .parent = {2}, .flags = 1};
    struct backup_view view = {.record = {.key_size = 3,
                                          .content_type_size = 4,
                                          .flags = BACKUP_TRACED,
                                          .value_size = 3,
                                          .version = 1,
                                          .time = 1,
                                          .object_time = 1},
                               .key = "cow",
                               .content_type = "text",
                               .trace = &trace,
                               .value = "moo"};
    struct backup_reader reader = {.open = true, .next = 1};
    struct backup_block block;
    struct bytes body = {0};
    const char *why = NULL;
    size_t offset = 0;
    memcpy(reader.id, id, sizeof(id));
    add_record(&body, "hen", "", 1, 0);
    cr_assert_eq(backup_block_make(BACKUP_RECORDS, id, 1, body.data, body.size, 1).version, 1);
    cr_assert_eq(backup_record_append(&body, &view), SLUICE_OK);
    const struct backup_block made = backup_block_make(BACKUP_RECORDS, id, 1, body.data, body.size, 2);
    cr_assert_eq(made.version, 2);
    cr_assert_eq(backup_block_read(&reader, &made, &block, &why), SLUICE_OK, "%s", why);
    cr_assert_eq(backup_body_read(&reader, &block, body.data, &why), SLUICE_OK, "%s", why);
    cr_assert(backup_record_next(body.data, body.size, &offset, &view) && view.trace == NULL);
    cr_assert(backup_record_next(body.data, body.size, &offset, &view) && view.trace != NULL);
    cr_assert(memcmp(view.trace, &trace, sizeof(trace)) == 0 && memcmp(view.value, "moo", 3) == 0);
    bytes_free(&body);
}

Test(backup, a_damaged_byte_anywhere_is_found_and_so_is_a_torn_end)
{
    struct bytes bytes = small_backup();
    const char *why;
    bool whole;
    for (size_t i = 0; i < bytes.size; i++)
        for (unsigned bit = 0; bit < 8; bit++) {
            bytes.data[i] ^= (uint8_t)(1u << bit);
            (void)read_all(bytes.data, bytes.size, &whole, &why);
            cr_assert_not(whole, "byte %zu, bit %u", i, bit);
            cr_assert_not_null(why);
            bytes.data[i] ^= (uint8_t)(1u << bit);
        }
    for (size_t size = 0; size < bytes.size; size++) {
        (void)read_all(bytes.data, size, &whole, &why);
        cr_assert_not(whole, "%zu bytes", size);
    }
    bytes_free(&bytes);
}

Test(backup, blocks_that_are_missing_doubled_or_of_another_backup_are_found)
{
    struct bytes one = small_backup(), two = small_backup();
    struct backup_block block;
    const char *why;
    bool whole;
    memcpy(&block, one.data, sizeof(block));
    size_t first = sizeof(block) + block.body_size;
    memcpy(&block, one.data + first, sizeof(block));
    size_t second = sizeof(block) + block.body_size;
    /* Without its middle; with the middle twice; with a middle that says that it is another's. */
    memmove(two.data + first, two.data + first + second, two.size - first - second);
    (void)read_all(two.data, two.size - second, &whole, &why);
    cr_assert_not(whole);
    cr_assert_not_null(strstr(why, "missing"));
    struct bytes twice = {0};
    cr_assert_eq(bytes_append(&twice, one.data, first + second), SLUICE_OK);
    cr_assert_eq(bytes_append(&twice, one.data + first, one.size - first), SLUICE_OK);
    (void)read_all(twice.data, twice.size, &whole, &why);
    cr_assert_not(whole);
    uint8_t other[BACKUP_ID_BYTES] = {9};
    block = backup_block_make(BACKUP_RECORDS, other, 1, one.data + first + sizeof(block), block.body_size, 2);
    memcpy(one.data + first, &block, sizeof(block));
    (void)read_all(one.data, one.size, &whole, &why);
    cr_assert_not(whole);
    cr_assert_not_null(strstr(why, "another backup"));
    bytes_free(&one);
    bytes_free(&two);
    bytes_free(&twice);
}

Test(backup, an_identity_is_read_as_it_is_written_and_nothing_else_is)
{
    char text[BACKUP_ID_TEXT_BYTES];
    uint8_t back[BACKUP_ID_BYTES];
    backup_id_text(id, text);
    cr_assert(backup_id_parse(text, back) && memcmp(back, id, sizeof(id)) == 0);
    text[0] = 'g';
    cr_assert_not(backup_id_parse(text, back));
    cr_assert_not(backup_id_parse("", back));
}

Test(backup, a_block_of_lambdas_is_checked_like_records_but_counts_no_versions)
{
    struct bytes out = {0}, text = {0}, body = {0};
    const char *why = NULL;
    bool whole;
    cr_assert_eq(bytes_printf(&text, "{}"), SLUICE_OK);
    add_record(&body, "_sluice/lambdas/greet", "code", 1, 0);
    add_block(&out, BACKUP_BEGIN, 0, &text, 0);
    size_t begin = out.size;
    add_block(&out, BACKUP_LAMBDAS, 1, &body, 0);
    cr_assert_eq(read_all(out.data, out.size, &whole, &why), 2, "%s", why);
    cr_assert_eq(backup_block_make(BACKUP_LAMBDAS, id, 1, body.data, body.size, 0).version, BACKUP_VERSION_LAMBDAS);
    out.size = begin;
    add_block(&out, BACKUP_LAMBDAS, 1, &body, 1);
    cr_assert_eq(read_all(out.data, out.size, &whole, &why), 1);
    out.size = begin;
    body.size -= 8;
    add_block(&out, BACKUP_LAMBDAS, 1, &body, 0);
    cr_assert_eq(read_all(out.data, out.size, &whole, &why), 1);
    bytes_free(&out);
    bytes_free(&text);
    bytes_free(&body);
}

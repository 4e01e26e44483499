/* Backups over HTTP: a stream of checked blocks that ends with its count, and goes on from a mark; blocks back. And the
 * history of many keys, which goes on from any version. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "core/base/backup.h"
#include "tests/unit/gateway/http_client.h"

static struct server server;

static void setup(void)
{
    server_start(&server, NULL);
    for (int i = 0; i < 2500; i++) {
        char key[16];
        snprintf(key, sizeof(key), "k/%d", i % 2000);
        fake_put(key, "value", 5);
    }
}

static void teardown(void)
{
    server_stop(&server);
}

TestSuite(http_backup, .init = setup, .fini = teardown);

/* Reads blocks from `number` on; returns the versions, and copies the first mark behind some and the first block of
 * them. */
static uint64_t read_blocks(const struct answer *answer, uint64_t number, char mark[2048], struct bytes *versions)
{
    const uint8_t *at = (const uint8_t *)answer->body, *end = at + answer->size;
    struct backup_reader reader = {.next = number, .open = number > 0};
    struct backup_block block = {0};
    const char *why = "it is empty";
    uint64_t count = 0;
    if (number > 0)
        memcpy(reader.id, ((const struct backup_block *)(const void *)at)->id, sizeof(reader.id));
    while (at < end) {
        cr_assert_eq(backup_block_read(&reader, at, &block, &why), SLUICE_OK, "%s", why);
        at += sizeof(block);
        cr_assert_leq(block.body_size, end - at);
        cr_assert_eq(backup_body_read(&reader, &block, at, &why), SLUICE_OK, "%s", why);
        if (block.kind == BACKUP_MARK && mark != NULL && mark[0] == '\0' && count > 0)
            snprintf(mark, 2048, "%.*s", (int)block.body_size, (const char *)at);
        if (block.kind == BACKUP_RECORDS && versions != NULL && versions->size == 0) {
            cr_assert_eq(bytes_append(versions, &block, sizeof(block)), SLUICE_OK);
            cr_assert_eq(bytes_append(versions, at, block.body_size), SLUICE_OK);
        }
        count += block.count;
        at += block.body_size;
    }
    cr_assert_eq(block.kind, BACKUP_END);
    return count;
}

Test(http_backup, a_stream_that_broke_goes_on_from_its_mark)
{
    struct answer answer;
    char mark[2048] = "", target[4096];
    http_call(&server, "GET", "/v1/backup?history=false", NULL, NULL, 0, &answer);
    cr_assert_eq(answer.status, 200, "%s", answer.body);
    cr_assert_eq(read_blocks(&answer, 0, mark, NULL), 2000);
    answer_free(&answer);
    cr_assert_neq(mark[0], '\0');
    snprintf(target, sizeof(target), "/v1/backup?cursor=%s", mark);
    http_call(&server, "GET", target, NULL, NULL, 0, &answer);
    cr_assert_eq(answer.status, 200);
    cr_assert_eq(read_blocks(&answer, 4, NULL, NULL), 1000);
    answer_free(&answer);
}

Test(http_backup, a_stream_can_be_had_again_before_its_first_versions)
{
    struct answer answer;
    char target[4096];
    http_call(&server, "GET", "/v1/backup?history=false", NULL, NULL, 0, &answer);
    const struct backup_block *begin = (const struct backup_block *)(const void *)answer.body;
    const uint8_t *next = (const uint8_t *)(begin + 1) + begin->body_size;
    struct backup_block mark;
    memcpy(&mark, next, sizeof(mark));
    cr_assert_eq(mark.kind, BACKUP_MARK);
    snprintf(target, sizeof(target), "/v1/backup?cursor=%.*s", (int)mark.body_size, (const char *)next + sizeof(mark));
    answer_free(&answer);
    http_call(&server, "GET", target, NULL, NULL, 0, &answer);
    cr_assert_eq(answer.status, 200);
    cr_assert_eq(read_blocks(&answer, 2, NULL, NULL), 2000);
    answer_free(&answer);
}

Test(http_backup, a_history_has_all_versions_and_its_blocks_are_taken_back_once_whole)
{
    struct answer answer;
    struct bytes block = {0};
    http_call(&server, "GET", "/v1/backup", NULL, NULL, 0, &answer);
    cr_assert_eq(read_blocks(&answer, 0, NULL, &block), 2500);
    answer_free(&answer);
    fake_reset(); /* a restore needs an empty store */
    uint64_t before = fake_restored();
    http_call(&server, "POST", "/v1/restore?cut=0", NULL, (const char *)block.data, block.size, &answer);
    cr_assert_eq(answer.status, 200);
    answer_free(&answer);
    cr_assert_eq(fake_restored() - before, 1000);
    block.data[block.size / 2] ^= 1;
    http_call(&server, "POST", "/v1/restore?cut=0", NULL, (const char *)block.data, block.size, &answer);
    cr_assert_eq(answer.status, 400);
    answer_free(&answer);
    http_call(&server, "POST", "/v1/restore?cut=0", NULL, (const char *)block.data, block.size - 8, &answer);
    cr_assert_eq(answer.status, 400);
    answer_free(&answer);
    cr_assert_eq(fake_restored() - before, 1000, "a damaged block was taken");
    bytes_free(&block);
}

Test(http_backup, the_history_of_many_keys_goes_on_from_any_of_its_versions)
{
    struct answer answer;
    char target[200];
    size_t lines = 0;
    http_call(&server, "GET", "/v1/history?prefix=k/&data=true", "Accept: application/x-ndjson\r\n", NULL, 0, &answer);
    cr_assert_eq(answer.status, 200);
    const char *cursor = NULL;
    for (const char *line = answer.body; lines < 2500; line = strchr(line, '\n') + 1, lines++) {
        cr_assert_not_null(strchr(line, '\n'));
        if (lines == 1200)
            cursor = strstr(line, "\"cursor\":\"") + 10;
    }
    snprintf(target, sizeof(target), "/v1/history?prefix=k/&cursor=%.*s", (int)strcspn(cursor, "\""), cursor);
    answer_free(&answer);
    http_call(&server, "GET", target, "Accept: application/x-ndjson\r\n", NULL, 0, &answer);
    lines = 0;
    for (size_t i = 0; i < answer.size; i++)
        lines += answer.body[i] == '\n';
    cr_assert_eq(lines, 1299);
    answer_free(&answer);
}

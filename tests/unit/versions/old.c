#include "old.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>
#include <zstd.h>

static const unsigned char batches_5[] = {
#embed "old/batches-5.zst"
};
static const unsigned char binary_5[] = {
#embed "old/binary-5.zst"
};
static const unsigned char crashed_1[] = {
#embed "old/crashed-1.zst"
};
static const unsigned char crashed_3[] = {
#embed "old/crashed-3.zst"
};
static const unsigned char crashed_4[] = {
#embed "old/crashed-4.zst"
};
static const unsigned char crashed_5[] = {
#embed "old/crashed-5.zst"
};
static const unsigned char expired_4[] = {
#embed "old/expired-4.zst"
};
static const unsigned char expired_5[] = {
#embed "old/expired-5.zst"
};
static const unsigned char idempotency_4[] = {
#embed "old/idempotency-4.zst"
};
static const unsigned char late_5[] = {
#embed "old/late-5.zst"
};
static const unsigned char puts_5[] = {
#embed "old/puts-5.zst"
};
static const unsigned char wal_1[] = {
#embed "old/wal-1.zst"
};
static const unsigned char wal_3[] = {
#embed "old/wal-3.zst"
};

static const struct {
    const char *name;
    struct slice frame;
} files[] = {
    {"batches-5", {batches_5, sizeof(batches_5)}},
    {"binary-5", {binary_5, sizeof(binary_5)}},
    {"crashed-1", {crashed_1, sizeof(crashed_1)}},
    {"crashed-3", {crashed_3, sizeof(crashed_3)}},
    {"crashed-4", {crashed_4, sizeof(crashed_4)}},
    {"crashed-5", {crashed_5, sizeof(crashed_5)}},
    {"expired-4", {expired_4, sizeof(expired_4)}},
    {"expired-5", {expired_5, sizeof(expired_5)}},
    {"idempotency-4", {idempotency_4, sizeof(idempotency_4)}},
    {"late-5", {late_5, sizeof(late_5)}},
    {"puts-5", {puts_5, sizeof(puts_5)}},
    {"wal-1", {wal_1, sizeof(wal_1)}},
    {"wal-3", {wal_3, sizeof(wal_3)}},
};

static struct slice frame_of(const char *name)
{
    for (size_t i = 0; i < sizeof(files) / sizeof(*files); i++)
        if (strcmp(files[i].name, name) == 0)
            return files[i].frame;
    cr_assert_fail("there is no file old/%s.zst", name);
    abort();
}

void old_read(const char *name, void (*visit)(void *arg, const struct old_item *item), void *arg)
{
    const struct slice frame = frame_of(name);
    const size_t size = ZSTD_getFrameContentSize(frame.data, frame.size);
    uint8_t *bytes = malloc(size);
    cr_assert(bytes != nullptr && ZSTD_decompress(bytes, size, frame.data, frame.size) == size);
    for (const uint8_t *at = bytes; at < bytes + size;) {
        struct {
            enum old_kind kind;
            uint32_t name_size, value_size;
        } head;
        memcpy(&head, at, sizeof(head));
        at += sizeof(head);
        visit(arg, &(struct old_item){head.kind, {at, head.name_size}, {at + head.name_size, head.value_size}});
        at += head.name_size + head.value_size;
    }
    free(bytes);
}

uint64_t old_number(struct slice bytes)
{
    uint64_t number = 0;
    cr_assert_eq(bytes.size, sizeof(number));
    memcpy(&number, bytes.data, sizeof(number));
    return number;
}

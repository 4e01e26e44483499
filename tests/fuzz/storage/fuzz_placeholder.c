/* A placeholder in a peer's snapshot. The input is the value of its operation; if it is longer, the whole command. */
#include <stdlib.h>
#include <string.h>

#include "core/base/log/log.h"
#include "core/base/panic.h"
#include "core/versions/corruption/placeholder.h"

#define VALUE_BYTES 80u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct store *store;
static struct versions *versions;

static void close_store(void)
{
    versions_destroy(versions);
    store_close(store);
}

static struct buf *command_with(const uint8_t *value, size_t size)
{
    struct {
        struct wire_command command;
        struct wire_operation operation;
        char key_and_type[8];
        uint8_t value[VALUE_BYTES];
    } body = {.command = {.version = 1, .kind = WIRE_COMMAND_WRITE, .operation_count = 1, .size = sizeof(body)},
              .operation = {.kind = WIRE_PUT,
                            .key_size = 3,
                            .content_type_size = 3,
                            .value_size = VALUE_BYTES,
                            .size = sizeof(body) - sizeof(body.command),
                            .if_version = 1},
              .key_and_type = "cowa/b"};
    memcpy(body.value, value, size);
    return buf_dup(&body, sizeof(body));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const bool kept[] = {true};
    if (store == NULL) {
        char error[256];
        log_set_level(LOG_LEVEL_NONE);
        ASSERT(store_open(&(struct store_options){.path = "/placeholder", .memory = true}, &store, error,
                          sizeof(error)) == SLUICE_OK);
        ASSERT(versions_create(&(struct versions_options){.group = 1, .epoch = 1, .store = store}, &versions) ==
               SLUICE_OK);
        ASSERT(atexit(close_store) == 0);
    }
    uint64_t position = 0;
    ASSERT(versions_ingest_begin(versions, true, &position) == SLUICE_OK);
    const struct entry entry = {.index = 1,
                                .epoch = 1,
                                .group = 1,
                                .kind = ENTRY_COMMAND,
                                .body = size <= VALUE_BYTES ? command_with(data, size) : buf_dup(data, (uint32_t)size)};
    const enum sluice_status status = placeholder_ingest(versions, &entry, kept, 1);
    ASSERT(status == SLUICE_OK || status == SLUICE_INVALID);
    buf_unref(entry.body);
    return 0;
}
